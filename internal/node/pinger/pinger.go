// Package pinger is a broker's side of node health (docs/internals/leadership.md#node-health). It pings other nodes, reports what it measures
// to the active controller, and passes on the lease that the controller grants in return. It waits for no disk, and judges
// nothing: that is the job of package nodehealth.
//
// Its tests are in internal/test/simulation.
package pinger

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller/active"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
	"github.com/barnabas-log/barnabas/internal/membership/serving/gate"
	"github.com/barnabas-log/barnabas/internal/node/logdirs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Options configure a [Pinger].
type Options struct {
	Self           model.NodeID
	SessionTimeout time.Duration
	// IsEnabled reports whether the settings and the nodes of an image allow pings.
	IsEnabled  func(*metadata.Image) bool
	Quorum     *quorum.Quorum
	Controller *active.Controller
	Client     *interbroker.Client
	Disks      *logdirs.Monitor
	Gate       *gate.Gate
}

// Pinger sends and answers pings. It is safe for concurrent use.
type Pinger struct {
	Options
	lease      time.Duration
	isReplaced atomic.Bool
	replaced   wake.Signal
	leaseLost  wake.Signal
	sending    sync.WaitGroup
	mu         struct {
		lockorder.Mutex[lockorder.Observations]
		links
		relayed relayedLags
		// controller is the quorum's leader in controllerEpoch. A node whose disk hangs learns of it only from other nodes.
		controller      model.NodeID
		controllerEpoch model.Epoch
		isHung          bool
	}
}

// New returns a Pinger that answers pings. Call Run to send some.
func New(o Options) *Pinger {
	p := &Pinger{Options: o, lease: nodehealth.Lease(o.SessionTimeout), replaced: wake.NewSignal(), leaseLost: wake.NewSignal()}
	p.mu.controller, p.mu.relayed = model.NoNode, relayedLags{}
	return p
}

// IsReplaced reports whether a disk hangs, and the controller has demoted this node. Its metadata may not show that.
func (p *Pinger) IsReplaced() bool { return p.isReplaced.Load() }

// Replaced is signaled when IsReplaced becomes true. It is for a single receiver.
func (p *Pinger) Replaced() <-chan struct{} { return p.replaced }

// LeaseLost is signaled with each ping that the node sends without a lease, unless a disk hangs. It is for a single receiver.
func (p *Pinger) LeaseLost() <-chan struct{} { return p.leaseLost }

// Serve answers a ping, and keeps q.
func (p *Pinger) Serve(q *wire.BrokerHeartbeatRequest) *wire.BrokerHeartbeatResponse {
	if slices.ContainsFunc(q.Disks, isSuspect) {
		p.Disks.Compare()
	}
	resp := wire.NewBrokerHeartbeatResponse()
	leader, epoch := p.Quorum.Leader()
	resp.Ping.ControllerID, resp.Ping.ControllerEpoch = int32(leader), int32(epoch)
	if model.NodeID(q.BrokerID) != p.Self {
		p.Gate.RecordPing()
		p.mu.Lock()
		p.mu.relayed.record(q, time.Now())
		p.mu.Unlock()
	}
	if p.Gate.State().UsesLeases() {
		resp.Ping.LeaseMs = nodehealth.Milliseconds(p.lease)
	}
	p.Controller.Ping(q, &resp.Ping)
	return resp
}

type disk = wire.BrokerHeartbeatRequestDiskObservation

func isSuspect(d disk) bool { return d.SlowForMs > 0 || d.BlockedMs > 0 || d.Stalls > 0 }

// Run sends pings whenever the cluster uses them, until ctx ends.
func (p *Pinger) Run(ctx context.Context) {
	for ctx.Err() == nil {
		if image := p.Quorum.Image(); p.IsUsedIn(image) {
			p.pingWhileUsed(ctx)
		} else if p.Quorum.AwaitOffset(ctx, image.End()+1) != nil {
			return
		}
	}
}

// IsUsedIn reports whether the cluster uses pings. The image does not list Kafka's controllers.
func (p *Pinger) IsUsedIn(image *metadata.Image) bool {
	leader, _ := p.Quorum.Leader()
	return interbroker.HasOtherNodes(image) && (leader == model.NoNode || image.Node(leader) != nil) && p.IsEnabled(image)
}

func (p *Pinger) pingWhileUsed(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	p.mu.Lock()
	p.mu.links = links{to: map[model.NodeID]*link{}}
	p.mu.Unlock()
	p.Gate.Update(func(s *serving.State) { s.StartLeases(p.Gate.Now()) })
	defer func() {
		cancel()
		p.sending.Wait()
		p.Gate.Update((*serving.State).StopLeases)
		p.isReplaced.Store(false)
	}()
	tick := time.NewTicker(logdirs.SampleInterval)
	defer tick.Stop()
	var cpuDelay time.Duration
	for round := 0; ; round++ {
		var due time.Time
		select {
		case due = <-tick.C:
		case <-ctx.Done():
			return
		}
		runtime.Gosched() // A timer jumps the scheduler's queue, in which the handlers of pings have to wait.
		cpuDelay = nodehealth.RecentCPUDelay(cpuDelay, time.Since(due))
		disks, load := p.Disks.Sample(cpuDelay)
		if slices.ContainsFunc(disks, isSuspect) {
			p.Disks.Compare()
		}
		// Producers may be waiting for a suspect disk, so the brokers that compare theirs report at twice the rate.
		if !p.Disks.IsComparing() && round%int(nodehealth.PingInterval/logdirs.SampleInterval) != 0 {
			continue
		}
		image := p.Quorum.Image()
		if !p.IsUsedIn(image) {
			return
		}
		q := wire.NewBrokerHeartbeatRequest()
		q.BrokerID, q.BrokerEpoch, q.Disks = int32(p.Self), p.Client.BrokerEpoch(), disks
		q.Ping = wire.BrokerHeartbeatRequestPing{LeaseMs: nodehealth.Milliseconds(p.lease), CpuDelayMs: nodehealth.Milliseconds(cpuDelay), DiskLoad: load}
		p.pingAll(ctx, image, q)
	}
}

// pingAll completes the report q, and sends it to the voters and to the brokers whose turn it is.
func (p *Pinger) pingAll(ctx context.Context, image *metadata.Image, q *wire.BrokerHeartbeatRequest) {
	now, round := time.Now(), serving.Round{Disk: p.worstCondition(q.Disks), NeedsWitness: len(image.Live()) > 2}
	hadLease := round.Disk != serving.DiskHung && !p.Gate.State().HasLostLease(p.Gate.At(now))
	round.Lags = p.Gate.Lags(hadLease)
	voters, _ := p.Quorum.VoterIDs()
	p.mu.Lock()
	p.learnControllerLocked(p.Quorum.Leader())
	q.Lags = p.mu.relayed.appendTo(round.Lags, now.Add(-3*p.SessionTimeout)) // Each new controller gives a silent leader a new session.
	p.Gate.Update(func(s *serving.State) { s.BeginRound(round, p.Gate.At(now)) })
	if p.mu.isHung = round.Disk == serving.DiskHung; !p.mu.isHung {
		p.isReplaced.Store(false)
	}
	q.Ping.HoldsLease = hadLease || !p.Gate.State().HasLostLease(p.Gate.Now()) // A ping that gives it up must have all lags.
	q.Ping.ConnectedMs, q.Links = nodehealth.Milliseconds(p.mu.connectedFor()), p.mu.report(image, p.Self, now)
	if !q.Ping.HoldsLease && !p.mu.isHung {
		p.leaseLost.Wake()
	}
	due, controller := p.mu.begin(image, p.Self, p.mu.controller, voters, now), p.mu.controller
	p.mu.Unlock()
	for _, l := range due {
		role := config.InterBrokerRole
		if l.node == controller || image.Broker(l.node) == nil { // Like Kafka's broker session, the lease depends only on the controller listener.
			role = config.ControllerRole
		}
		p.sending.Go(func() { p.ping(ctx, role, l, q) })
	}
	if controller == p.Self {
		p.applyResult(&p.Serve(q).Ping, now)
	}
}

func (p *Pinger) ping(ctx context.Context, role config.Roles, l *link, q *wire.BrokerHeartbeatRequest) {
	sent := time.Now()
	resp, err := p.Client.Ping(p.tracingLookups(ctx, l), role, l.node, q)
	p.mu.Lock()
	l.isInFlight = false
	if err == nil {
		p.mu.answered(l, sent, resp.Ping.LeaseMs, p.lease)
	}
	p.mu.Unlock()
	if err == nil {
		p.applyResult(&resp.Ping, sent)
	}
}

// applyResult applies the response to a ping that was sent at the given time.
func (p *Pinger) applyResult(r *wire.BrokerHeartbeatResponsePingResult, sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	voters, _ := p.Quorum.VoterIDs()
	if since, ok := p.mu.majoritySince(p.Self, voters, time.Now()); ok {
		p.Gate.Update(func(s *serving.State) { s.ReachedMajority(p.Gate.At(since)) })
	}
	p.learnControllerLocked(model.NodeID(r.ControllerID), model.Epoch(r.ControllerEpoch))
	switch {
	case model.Epoch(r.ControllerEpoch) < p.mu.controllerEpoch:
	case p.mu.isHung:
		if r.Demoted && !p.isReplaced.Swap(true) {
			p.replaced.Wake()
		}
	default:
		result := serving.PingResult{
			Sent: p.Gate.At(sent), GrantsLease: r.GrantsLease, Demoted: r.Demoted, IsCaughtUp: p.Quorum.Image().End() >= model.Offset(r.MetadataEndOffset),
		}
		p.Gate.Update(func(s *serving.State) { s.ApplyPing(result, p.Gate.Now()) })
	}
}

func (p *Pinger) worstCondition(disks []disk) (worst serving.Disk) {
	for _, d := range disks {
		if d.Hung {
			return serving.DiskHung
		}
		if d.BlockedMs > 0 && d.BlockedMs > nodehealth.Milliseconds(p.Disks.HangTime()-serving.ContactWindow) {
			worst = serving.DiskBlocked
		}
	}
	return worst
}

func (p *Pinger) learnControllerLocked(id model.NodeID, epoch model.Epoch) {
	if id != model.NoNode && epoch >= p.mu.controllerEpoch {
		p.mu.controller, p.mu.controllerEpoch = id, epoch
	}
}
