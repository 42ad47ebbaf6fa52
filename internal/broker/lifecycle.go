package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A broker in a multi-node cluster registers with the active controller and starts out fenced. It is unfenced once
// its heartbeats show that it has applied its registration. At shutdown it waits until it leads no partitions. A
// single node does all of this locally: see Broker.registerAlone.

const (
	// registerPatience is the timeout for one registration attempt. Attempts are retried.
	registerPatience = 10 * time.Second
	// stopLeading is the timeout for a controlled shutdown.
	stopLeading = 20 * time.Second
	// sayFirst is the delay before startup first logs that it is waiting for other nodes, and sayWaiting is the
	// interval after that.
	sayFirst, sayWaiting = 2 * time.Second, 10 * time.Second
)

// enter registers this node with its cluster.
func (b *Broker) enter(ctx context.Context) error {
	if b.isAlone() && !b.config.Cluster.ControllerOnly {
		return b.registerAlone(ctx)
	}
	b.openDoors(ctx)
	ctx, cancel := b.untilGivenUp(ctx)
	defer cancel()
	if err := b.patiently(ctx, "the other voters of the metadata quorum", b.awaitQuorum); err != nil {
		return err
	}
	if err := b.checkClock(ctx); err != nil {
		return err
	}
	if b.config.Cluster.ControllerOnly {
		return b.registerController(ctx)
	}
	return b.register(ctx)
}

// awaitQuorum waits until this node has caught up with the metadata log. If that is slow, it diagnoses the cause,
// because the quorum knows only that no response arrived.
func (b *Broker) awaitQuorum(ctx context.Context) error {
	soon, cancel := context.WithTimeout(ctx, registerPatience/2)
	defer cancel()
	err := b.quorum.AwaitCaughtUp(soon)
	if err == nil {
		return nil
	}
	soon, cancel = context.WithTimeout(ctx, time.Second)
	defer cancel()
	var why error
	for _, v := range b.quorum.Voters() {
		if v.ID != b.self() && len(v.Endpoints) > 0 {
			at := net.JoinHostPort(v.Endpoints[0].Host, strconv.Itoa(int(v.Endpoints[0].Port)))
			why = errors.Join(why, b.whatKeeps(soon, v.ID, at))
		}
	}
	return cmp.Or(why, err)
}

// whatKeeps returns the reason why a voter does not respond, if it can find one.
func (b *Broker) whatKeeps(ctx context.Context, voter model.NodeID, at string) error {
	if err := knock(ctx, b.calling("starting"), at); err != nil {
		return explainStranger(err, at)
	}
	if s, err := b.inquire(ctx, at); err == nil && s.Cluster != "" && s.Cluster != b.ClusterID() {
		return fmt.Errorf("node %d was at %s, where a node of another cluster now runs: restore its data directory, or see barnabas cluster recover", voter, at)
	}
	return nil
}

// isAlone reports whether this node is the only one in its cluster.
func (b *Broker) isAlone() bool {
	return b.cluster.Leads() && b.quorum.IsSoleVoter() && !hasOthers(b.quorum.Image())
}

// registerAlone registers a single node and re-elects it for its partitions.
func (b *Broker) registerAlone(ctx context.Context) error {
	me := metadata.Broker{ID: b.self(), Rack: b.config.Rack, Endpoints: b.endpoints(), Features: controller.SupportedFeatures(b.config)}
	if b.isDirect(ctx) {
		me.Features = append(me.Features, direct)
	}
	for _, d := range b.dirs {
		me.Directories = append(me.Directories, d.Meta().Directory)
	}
	return b.quorum.Propose(ctx, func(image *metadata.Image) ([]metadata.Record, error) {
		records, err := controller.Register(image, me, rand.Reader)
		b.cluster.epoch.Store(int64(image.End()))
		return append(records, controller.Restart(image, b.self(), me.Directories)...), err
	})
}

// entryPatience is how long startup waits for the broker to be unfenced, after which it can lead partitions.
const entryPatience = 30 * time.Second

// awaitEntry starts the heartbeats and waits until the broker is unfenced.
func (b *Broker) awaitEntry(ctx context.Context) {
	beating, cancel := context.WithCancel(ctx)
	b.beating = cancel
	if b.config.Cluster.ControllerOnly {
		b.running.Go(func() { b.stayRegistered(beating) })
		return
	}
	let := make(chan struct{})
	in := sync.OnceFunc(func() { close(let) })
	b.running.Go(func() { b.live(beating, in) })
	select {
	case <-let:
		if b.sendsHeartbeats() { // Until its own image shows it unfenced, the broker would omit itself from responses.
			soon, cancel := context.WithTimeout(ctx, sayFirst)
			defer cancel()
			_ = b.cluster.CatchUp(soon) // The broker is unfenced even if this times out.
		}
	case <-time.After(entryPatience):
		b.log("broker").Warn("the controller has not unfenced this broker yet")
	case <-b.opts.GiveUp: // Stop can be called from here on.
	case <-ctx.Done():
	}
}

// endpoints are where this node is reached, by listener.
func (b *Broker) endpoints() (all []metadata.Endpoint) {
	for name, at := range b.doors.advertised() {
		if at.Host == "" {
			at.Host = b.doors.host(name)
		}
		all = append(all, metadata.Endpoint{Listener: name, Host: at.Host, Port: uint16(at.Port), Security: b.doors.security(name)})
	}
	slices.SortFunc(all, func(x, y metadata.Endpoint) int { return b.doors.order(x.Listener) - b.doors.order(y.Listener) })
	return all
}

// endpoint is where other nodes reach this one.
func (b *Broker) endpoint() (listener, host string, port uint16) {
	e, _ := reached(b.endpoints(), b.config.Cluster.Ways())
	return e.Listener, e.Host, e.Port
}

// registration builds this node's BrokerRegistration request.
func (b *Broker) registration(ctx context.Context, incarnation model.UUID) *wire.BrokerRegistrationRequest {
	q := wire.NewBrokerRegistrationRequest()
	q.BrokerID, q.ClusterID, q.IncarnationID, q.Rack = int32(b.self()), b.ClusterID(), incarnation, b.config.Rack
	for _, e := range b.endpoints() {
		x := wire.Extend(&q.Listeners)
		x.Name, x.Host, x.Port, x.SecurityProtocol = e.Listener, e.Host, e.Port, e.Security
	}
	b.addFeatures(q)
	if b.isDirect(ctx) {
		x := wire.Extend(&q.Features)
		x.Name, x.MaxSupportedVersion = direct.Name, direct.Max
	}
	for i, d := range b.dirs {
		q.LogDirs = append(q.LogDirs, d.Meta().Directory)
		if epoch := d.CleanEpoch(); i == 0 || epoch == q.PreviousBrokerEpoch {
			q.PreviousBrokerEpoch = epoch
		} else {
			q.PreviousBrokerEpoch = -1 // The directories disagree about the last clean shutdown.
		}
	}
	return q
}

// addFeatures adds this node's supported features to a registration.
func (b *Broker) addFeatures(q *wire.BrokerRegistrationRequest) {
	for _, f := range controller.SupportedFeatures(b.config) {
		if f.Name == controller.SyncedVersion && slices.ContainsFunc(b.dirs, replicas.IsCopiedDir) {
			continue // A backup is synced but may be incomplete.
		}
		x := wire.Extend(&q.Features)
		x.Name, x.MinSupportedVersion, x.MaxSupportedVersion = f.Name, f.Min, f.Max
	}
}

// register registers this broker and returns once its image includes the registration. It waits indefinitely for a
// controller.
func (b *Broker) register(ctx context.Context) error {
	incarnation, err := model.NewUUID(rand.Reader)
	if err != nil {
		return err
	}
	q := b.registration(ctx, incarnation)
	var answer *wire.BrokerRegistrationResponse
	err = b.patiently(ctx, "the active controller", func(ctx context.Context) error {
		var err error
		if answer, err = peers.As[*wire.BrokerRegistrationResponse](b.cluster.Ask(ctx, q)); err != nil {
			return err
		}
		return refusedBroker(wire.ErrorCode(answer.ErrorCode), b.self())
	})
	if err != nil {
		return err
	}
	b.cluster.epoch.Store(answer.BrokerEpoch)
	return b.quorum.AwaitOffset(ctx, model.Offset(answer.BrokerEpoch)+1)
}

// errRefused is a permanent rejection of a registration.
var errRefused = errors.New("the cluster rejected this node")

// errTaken means that another node has the id. If that is this node's previous incarnation on a replaced disk, its
// session will expire.
var errTaken = fmt.Errorf("%w yet", errRefused)

// refusedBroker converts a registration error code to an error with advice.
func refusedBroker(e wire.ErrorCode, self model.NodeID) error {
	switch e {
	case wire.None:
		return nil
	case wire.InconsistentClusterID: // This node has just heard from its own cluster, so the error is transient.
		return errors.New("a node of another cluster runs at the controller's address")
	case wire.DuplicateBrokerRegistration:
		return fmt.Errorf("%w: another node with node.id %d is alive: give this node another id, or stop the other node", errTaken, self)
	case wire.InvalidRegistration:
		return fmt.Errorf("%w: one of its data directories is a copy of another node's: start with an empty one", errRefused)
	case wire.UnsupportedVersion:
		return fmt.Errorf("%w: the cluster uses features that this release does not support: install a newer release", errRefused)
	}
	return e
}

// ErrGivenUp means that [Options.GiveUp] aborted the startup.
var ErrGivenUp = errors.New("stopped while waiting for other nodes")

// untilGivenUp returns a context that [Options.GiveUp] cancels, for startup steps that wait for other nodes.
func (b *Broker) untilGivenUp(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	b.running.Go(func() {
		select {
		case <-b.opts.GiveUp:
			cancel(ErrGivenUp)
		case <-ctx.Done():
		}
	})
	return ctx, func() { cancel(nil) }
}

// patiently retries until try succeeds, is rejected permanently, or ctx ends. It periodically logs what it is
// waiting for.
func (b *Broker) patiently(ctx context.Context, what string, try func(context.Context) error) error {
	var taken time.Time // Since when the controller has been saying that the node id is in use.
	for said := b.opts.Now().Add(sayFirst - sayWaiting); ; {
		one, cancel := context.WithTimeout(ctx, registerPatience)
		err := try(one)
		cancel()
		// A new controller gives the old incarnation a whole session, so time spent waiting for one does not count.
		if !errors.Is(err, errTaken) {
			taken = time.Time{}
		} else if taken.IsZero() {
			taken = b.opts.Now()
		}
		mayEnd := !taken.IsZero() && b.opts.Now().Sub(taken) < 2*b.config.Cluster.SessionTimeout
		if err == nil || errors.Is(err, errRefused) && !mayEnd {
			return err
		}
		b.doors.machine.forget()
		if now := b.opts.Now(); now.Sub(said) >= sayWaiting {
			said = now
			b.log("broker").Warn("waiting for "+what, "err", err)
		}
		if pause(ctx, askAgain); ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// heartbeat sends a heartbeat to the active controller and returns the response.
func (b *Broker) heartbeat(ctx context.Context, wantShutDown bool) (*wire.BrokerHeartbeatResponse, error) {
	q := b.heartbeatRequest()
	q.WantShutDown = wantShutDown
	if r := b.replicas.Load(); r != nil && !q.DiskStalled { // A report needs the partition's lock, which a stalled disk can block.
		q.ReplicaLogs = r.LogReports()
	}
	ctx, cancel := context.WithTimeout(ctx, b.config.Cluster.SessionTimeout/2)
	defer cancel()
	sent := b.opts.Now()
	answer, err := peers.As[*wire.BrokerHeartbeatResponse](b.cluster.Ask(ctx, q))
	if err == nil && answer.ErrorCode != 0 {
		err = wire.ErrorCode(answer.ErrorCode)
	}
	switch {
	case err != nil:
		b.doors.machine.forget()
	case !answer.IsFenced:
		b.cluster.answered(ctx, sent)
	}
	return answer, err
}

// sendsHeartbeats reports whether this node is a broker that must send heartbeats. An observer's controllers may be
// Kafka's, which the image does not list as nodes.
func (b *Broker) sendsHeartbeats() bool {
	c := &b.config.Cluster
	return !c.ControllerOnly && (c.Observer && !b.cluster.Leads() || hasOthers(b.quorum.Image()))
}

// live sends heartbeats while there are other nodes, until ctx ends. It calls in whenever the broker is unfenced.
func (b *Broker) live(ctx context.Context, in func()) {
	for ctx.Err() == nil {
		if b.sendsHeartbeats() {
			_, heard := b.quorum.Leader()
			b.rest(ctx, b.beat(ctx, in), heard)
			continue
		}
		in()
		select {
		case <-b.company:
			b.doors.machine.forget() // The cached address has gone untested while the node was alone.
		case <-ctx.Done():
		}
	}
}

// beat sends one heartbeat and returns the delay until the next.
func (b *Broker) beat(ctx context.Context, in func()) time.Duration {
	answer, err := b.heartbeat(ctx, false)
	switch {
	case ctx.Err() != nil:
	case (errors.Is(err, wire.StaleBrokerEpoch) || errors.Is(err, wire.BrokerIDNotRegistered)) && !b.isRegistered():
		if err := b.registerAnew(ctx); err != nil && ctx.Err() == nil {
			b.fail(err)
			b.beating()
		}
		return 0
	case err != nil:
		b.log("broker").Warn("heartbeat to the controller failed", "err", err)
	case answer.IsFenced:
		return min(askAgain, b.config.Cluster.HeartbeatInterval)
	default:
		in()
	}
	return b.config.Cluster.HeartbeatInterval
}

// isRegistered reports whether the image has this incarnation. While it does, a response that says otherwise is
// ignored: it may come from another cluster's node at the controller's address.
func (b *Broker) isRegistered() bool {
	me := b.quorum.Image().Broker(b.self())
	return me != nil && me.Epoch == b.cluster.BrokerEpoch()
}

// registerAnew registers again after the cluster has dropped this incarnation.
func (b *Broker) registerAnew(ctx context.Context) error {
	if err := b.checkTwin(ctx, b.quorum.Image()); err != nil {
		return err
	}
	b.log("broker").Warn("stale broker epoch, registering again")
	return b.register(ctx)
}

// heartbeatSoon sends the next heartbeat as soon as the node has acted on the newest metadata.
func (b *Broker) heartbeatSoon() {
	select {
	case b.awaited <- b.quorum.Image().End():
	default:
	}
}

// rest waits until the next heartbeat is due. It returns early if a heartbeat is requested, or if the quorum epoch
// has changed since the last one, because a new controller has no heartbeats yet.
func (b *Broker) rest(ctx context.Context, d time.Duration, heard model.Epoch) {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		if _, now := b.quorum.Leader(); now != heard {
			return
		}
		select {
		case <-b.company:
		case end := <-b.awaited:
			_ = b.quorum.AwaitOffset(ctx, end)
			return
		case <-t.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// pause waits, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// handOver performs a controlled shutdown, moving leadership to other brokers. It gives up if no controller
// responds: the other nodes are then stopping or unreachable too, and none could take over.
func (b *Broker) handOver() {
	if !b.config.ControlledShutdown() || !b.sendsHeartbeats() || b.cluster.BrokerEpoch() < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopLeading)
	defer cancel()
	for heard := b.opts.Now(); ctx.Err() == nil && b.opts.Now().Sub(heard) < stopPatience; pause(ctx, askAgain) {
		one, cancel := context.WithTimeout(ctx, time.Second)
		answer, err := b.heartbeat(one, true)
		cancel()
		if err == nil && answer.ShouldShutDown {
			return
		}
		if err == nil {
			heard = b.opts.Now()
		}
	}
	b.log("broker").Warn("controlled shutdown did not complete, stopping before leadership has moved")
}

// host returns the host of a listener without an advertised address: its bound address or, for a wildcard, an
// address of this machine.
func (l *listeners) host(name string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range l.mu.open {
		if d.Name == name {
			return l.machine.hostOf(d.net.Addr())
		}
	}
	return loopback
}

// order returns a listener's index in the configuration.
func (l *listeners) order(name string) int {
	return slices.IndexFunc(l.b.config.Doors(), func(c config.Listener) bool { return c.Name == name })
}
