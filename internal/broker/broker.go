package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/dafka/bridge"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/controller/active"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/membership/discovery"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Options configures a Broker.
type Options struct {
	Config *config.Broker
	FS     vfs.FS
	Log    *slog.Logger
	Now    func() time.Time
	// Listen opens a listener; nil is net.Listen.
	Listen func(network, address string) (net.Listener, error)
	// Dial connects to another node, HOST:PORT; nil is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Resolver resolves the addresses of other nodes; nil means the system resolver.
	Resolver discovery.Resolver
	// Closing GiveUp aborts a startup that is waiting for other nodes. It may be nil.
	GiveUp <-chan struct{}
	// PutAwayStrays is [replicas.Options.PutAwayStrays].
	PutAwayStrays bool
	// Alive is called about once a second, including during startup, unless the broker is stalled. It may be nil.
	Alive func()
}

// stopPatience is how long connections have to drain pending responses at shutdown.
const stopPatience = 3 * time.Second

// Broker is a running node.
type Broker struct {
	opts     Options
	config   *config.Broker
	dirs     []*datadir.Dir
	unusable []replicas.UnusableDir
	metadata *datadir.Dir // Holds the metadata log; one of dirs, or another.
	quorum   *quorum.Quorum
	cluster  *cluster
	trust    *clustertls.Keeper
	logins   logins
	finder   *discovery.Finder
	gossip   *discovery.Gossip // Nil without cluster.gossip.listen.
	configs  *kafkaapi.Configs
	logs     *controller.LogReports
	replicas atomic.Pointer[replicas.Replicas] // Nil until the image is known.
	api      *kafkaapi.API
	doors    listeners
	http     *http.Server
	httpAddr net.Addr
	budget   *listener.Budget
	logging  *logging
	limits   atomic.Pointer[limits] // Nil until the image is known.

	bridge atomic.Pointer[bridge.Bridge] // Nil without dafka.enable.

	// Nil until the replicas are open.
	coordinators atomic.Pointer[coordinators]

	// acting is held while an image is applied, and guards newest (the latest image), hearers and roles. Opening
	// the partitions may take minutes, during which new images arrive.
	acting  sync.Mutex
	newest  *metadata.Image
	hearers []hearer           // Called in order; each is added once it has started.
	roles   map[string]string  // By chain name: see sayRoles.
	company chan struct{}      // Signalled when the cluster has other nodes.
	awaited chan model.Offset  // Requests a heartbeat once the metadata is applied up to this offset.
	serving chan struct{}      // Closed once clients are served.
	beating context.CancelFunc // Stops the heartbeats.

	founded  atomic.Bool // See noticeWiped.
	restored atomic.Bool // See noticeRestored.

	opened  atomic.Bool // The fields above are initialized, so HTTP handlers may read them.
	ready   atomic.Bool
	watch   *watch
	disks   diskState
	fatal   chan error // Receives a fatal error.
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// hearer is a callback that applies each new image to a component.
type hearer func(*metadata.Delta, *metadata.Image)

// Start starts a node. It serves when Start returns, until Stop.
func Start(o Options) (*Broker, error) {
	if o.Listen == nil {
		o.Listen = net.Listen
	}
	if o.Dial == nil {
		o.Dial = dialTCP
	}
	if o.Alive == nil {
		o.Alive = func() {}
	}
	logging, err := newLogging(o.Log.Handler(), o.Config.LogLevels)
	if err != nil {
		return nil, fmt.Errorf("broker: %w", err)
	}
	disk := vfs.Watch(o.FS)
	o.FS = commitlog.NewFiles(disk, 0)
	b := &Broker{
		opts: o, config: o.Config, logging: logging, fatal: make(chan error, 1), company: make(chan struct{}, 1), awaited: make(chan model.Offset, 1), serving: make(chan struct{}),
	}
	b.watch = &watch{disk: disk, log: b.log("broker"), alive: o.Alive}
	ctx, cancel := context.WithCancel(context.Background())
	b.cancel = cancel
	if err := b.start(ctx); err != nil {
		b.abandon()
		return nil, fmt.Errorf("broker: %w", err)
	}
	b.ready.Store(true)
	return b, nil
}

func (b *Broker) start(ctx context.Context) error {
	b.running.Go(func() { b.watch.look(ctx) })
	// Start HTTP first, so that monitoring sees the node during startup, which may take minutes after a crash.
	if err := b.serveHTTP(); err != nil {
		return err
	}
	b.startLogins(ctx)
	if err := b.startGossip(ctx); err != nil {
		return err
	}
	b.finder = discovery.New(discovery.Options{Places: b.config.Cluster.Join, Resolver: b.opts.Resolver, Heard: b.heard})
	if err := b.openDirs(ctx); err != nil {
		return err
	}
	b.running.Go(func() { b.finder.Run(ctx) })
	b.cluster = newCluster(b)
	if err := b.openQuorum(); err != nil {
		return err
	}
	b.configs = kafkaapi.NewConfigs(b.config, b.self())
	b.logs = controller.NewLogReports(b.config.Cluster.SessionTimeout)
	b.doors.init(b)
	b.monitorDisks(ctx)
	if err := b.checkTwin(ctx, b.quorum.HintImage()); err != nil { // Check before this node votes, and before it could respond to its own inquiry.
		return err
	}
	if err := b.checkCluster(ctx, b.quorum.HintImage()); err != nil {
		return err
	}
	if err := b.doors.openAll(b.configIn(b.quorum.Image())); err != nil {
		return err
	}
	if err := b.tellGossip(); err != nil {
		return err
	}
	b.runCluster(ctx)
	if err := b.enter(ctx); err != nil {
		return err
	}
	if err := b.followTrust(b.quorum.Image()); err != nil {
		return err
	}
	r, err := b.openReplicas(ctx)
	if err != nil {
		return err
	}
	if err := b.startBridge(); err != nil {
		return err
	}
	b.awaitEntry(ctx)
	b.reconcileMinISR(ctx)
	b.running.Go(func() { b.removeExpiredTokens(ctx) })
	if b.config.Cluster.Joins() {
		b.running.Go(func() { b.compare(ctx) })
	}
	if b.config.Cluster.Key != nil {
		b.running.Go(func() { b.staySecured(ctx) })
	}
	b.running.Go(func() { b.quorum.RequestToBecomeVoter(ctx) })
	b.opened.Store(true)
	steps := append(r.Probes(), replicas.LoopProbe("metadata log", b.quorum.Beat()), replicas.LoopProbe("metadata images", b.quorum.PublishBeat()))
	b.running.Go(func() { b.watch.walk(ctx, steps) })
	return nil
}

// ClusterID is the id of the cluster that the node belongs to.
func (b *Broker) ClusterID() string { return b.metadata.Meta().Cluster }

// NodeID is the node's id.
func (b *Broker) NodeID() model.NodeID { return b.self() }

func (b *Broker) openQuorum() error {
	log, cluster := b.config.MetadataLog, &b.config.Cluster
	founders, err := b.founders()
	if err != nil {
		return err
	}
	q, err := quorum.Open(quorum.Options{
		Dir: b.metadata, Self: b.self(), Now: b.opts.Now, Log: b.log("quorum"),
		Publish: b.publish, AllLogsCreated: b.allMade, SnapshotBytes: log.SnapshotBytes, SnapshotInterval: log.SnapshotInterval,
		SegmentBytes: log.SegmentBytes, SegmentAge: log.SegmentAge, Synced: b.applied(), FromBackup: replicas.IsCopiedDir(b.metadata),
		Peers: b.cluster.nodes, Seeds: b.seeds, InitialVoters: founders, CurrentAddress: b.moved, Join: cluster.Joins() || founders != nil, Observer: cluster.Observer, MayVote: b.mayVote, Endpoint: b.endpoint,
		ElectionTimeout: cluster.ElectionTimeout, FetchTimeout: cluster.QuorumFetch,
	}, controller.Bootstrap(b.config.Topic.MinISR))
	if err != nil {
		return err
	}
	b.quorum = q
	if err := b.forgetPromise(); err != nil {
		return err
	}
	return controller.CheckLevel(q.Image())
}

// runCluster starts the metadata quorum and the controller's background tasks.
func (b *Broker) runCluster(ctx context.Context) {
	b.cluster.active = active.New(active.Options{
		Quorum: b.quorum, Rules: b.rules(), Disks: &b.disks.reported, Self: b.self(), ClusterID: b.ClusterID(), SessionTimeout: b.config.Cluster.SessionTimeout,
		RebalanceInterval: b.config.Cluster.Rebalance, UncleanInterval: b.config.Cluster.UncleanInterval, ReplacementDelay: b.config.Cluster.Replacement, Probe: b.cluster.look,
		AcceptsPlaintext: b.cluster.takesPlain, RequestTrust: b.cluster.askTrust, NewKey: b.trust.NewKey, Now: b.opts.Now, Log: b.log("broker"),
	})
	b.running.Go(func() {
		if err := b.quorum.Run(ctx); err != nil {
			b.fail(fmt.Errorf("metadata log: %w", err))
		}
	})
	b.running.Go(func() { b.cluster.active.Run(ctx) })
}

// openReplicas opens the partitions and starts serving clients.
func (b *Broker) openReplicas(ctx context.Context) (*replicas.Replicas, error) {
	image := b.quorum.Image()
	r, err := replicas.Open(replicas.Options{
		Self: b.self(), Dirs: b.dirs, Unusable: b.unusable, MetadataDir: b.metadata.Path(), Removed: b.quorum.TakeRemoved(),
		Config: b.configIn(image), SendToController: b.cluster.Ask, BrokerEpoch: b.cluster.BrokerEpoch, SendToBroker: b.cluster.copyFrom, SendBulk: b.cluster.copyAside, Fatal: b.fail,
		Now: b.opts.Now, Log: b.log("replicas"), Random: rand.Reader, RenameStrays: b.opts.PutAwayStrays, Heartbeat: b.heartbeatSoon,
	}, image)
	if err != nil {
		return nil, err
	}
	b.acting.Lock()
	defer b.acting.Unlock()
	if b.newest != nil && b.newest != image {
		r.Publish(metadata.Difference(image, b.newest), b.newest)
		image = b.newest
		r.Reconfigure(b.configIn(image))
	}
	b.replicas.Store(r)
	b.running.Go(func() { r.Run(ctx) })
	c := newCoordinators(b)
	b.coordinators.Store(c)
	b.serve(ctx, image)
	audit := b.auditAccess()
	audit(nil, image)
	b.hearers = append(b.hearers, audit, r.Publish, b.reconfigure, b.api.Publish, c.publish, b.restrict, active.NewEventLog(b.log("broker"), b.cluster.Leads).Publish)
	return r, nil
}

// allMade reports whether the data directories match the image. It is false until the replicas are open, because
// logs that an earlier incarnation failed to create are still missing.
func (b *Broker) allMade() bool {
	r := b.replicas.Load()
	return r != nil && r.AllCreated()
}

// publish applies a new image to the node.
func (b *Broker) publish(d *metadata.Delta, i *metadata.Image) {
	b.acting.Lock()
	defer b.acting.Unlock()
	b.newest = i
	b.cluster.active.Publish(i)
	if err := b.followTrust(i); err != nil {
		b.log("broker").Error("cannot apply a step of barnabas cluster secure", "err", err)
	}
	if d.Brokers {
		b.cluster.forget(d.From, i)
	}
	if hasOthers(i) {
		select {
		case b.company <- struct{}{}:
		default:
		}
	}
	if d.Brokers || reconfigures(d) {
		b.sayRoles(i)
	}
	for _, hear := range b.hearers {
		hear(d, i)
	}
}

// reconfigures reports whether settings of brokers have changed.
func reconfigures(d *metadata.Delta) bool {
	return slices.ContainsFunc(d.Configs, func(c metadata.Resource) bool { return c.Type == metadata.ResourceBroker })
}

// reconfigure hands new settings to the partitions and the listeners.
func (b *Broker) reconfigure(d *metadata.Delta, i *metadata.Image) {
	if reconfigures(d) {
		cfg := b.configIn(i)
		b.replicas.Load().Reconfigure(cfg)
		b.doors.want(cfg)
	}
}

// restrict applies new connection limits, and triggers a heartbeat to tell the controller that new ACLs are
// enforced.
func (b *Broker) restrict(d *metadata.Delta, i *metadata.Image) {
	if d.Quotas || reconfigures(d) {
		b.limits.Load().set(i)
	}
	if d.ACLs {
		select {
		case b.awaited <- i.End():
		default:
		}
	}
}

// fail reports a fatal error, such as a failed metadata log.
func (b *Broker) fail(err error) {
	b.log("broker").Error("fatal error, stopping the broker", "err", err)
	select {
	case b.fatal <- err:
	default:
	}
}

// Fatal receives an error when the process should end.
func (b *Broker) Fatal() <-chan error { return b.fatal }

// serve starts serving clients from the given image.
func (b *Broker) serve(ctx context.Context, image *metadata.Image) {
	b.api = kafkaapi.New(kafkaapi.Options{
		Self: b.self(), ClusterID: b.ClusterID(), Config: b.config, Configs: b.configs, Metadata: b.quorum, Replicas: partitions{b.replicas.Load()}, Disks: b.replicas.Load(),
		Rules: b.rules(), Stalled: b.disks.outdated.Load, LogDirReport: b.logDirReport,
		Now: b.opts.Now, Log: b.log("api"), Loggers: b.logging, IsHost: isHost,
		Groups: b.coordinators.Load().groups, Transactions: b.coordinators.Load().txns, Cluster: b.cluster, Trust: b.trust, Own: b.logins.users, Severed: b.cluster.isSevered, Busy: b.replicas.Load().YieldTime,
	})
	b.coordinators.Load().start(ctx, image)
	b.api.Publish(nil, image)
	close(b.serving)
	if l := b.limits.Load(); l != nil { // The listeners already accept other nodes, with the limits of an older image.
		l.set(image)
		b.doors.want(b.configIn(image))
		return
	}
	b.openDoors(ctx)
}

// openDoors accepts connections.
func (b *Broker) openDoors(ctx context.Context) {
	b.budget = listener.NewBudget(b.config.InFlightBytes)
	limits := newLimits(ctx, b, b.quorum.Image())
	b.limits.Store(limits)
	limits.set(b.quorum.Image())
	b.doors.serve(ctx, limits)
}

// rules returns this node's controller rules.
func (b *Broker) rules() controller.Rules {
	return controller.Rules{
		Config: b.config, Effective: b.configs.In, Logs: b.logs, Random: rand.Reader, Storage: b.disks.reported.Storage,
		Place: func(p model.Partition) model.UUID {
			if r := b.replicas.Load(); r != nil {
				return r.Place(p)
			}
			return model.UUID{} // The node reports the directory later.
		},
		Cordoned: func() bool {
			r := b.replicas.Load()
			return r != nil && r.Cordoned()
		},
	}
}

// partitions adapts the replicas for the API.
type partitions struct{ *replicas.Replicas }

// Partition returns this node's replica, with errors that the API knows.
func (d partitions) Partition(p model.Partition) (*partition.Partition, error) {
	x, err := d.Replicas.Partition(p)
	switch {
	case errors.Is(err, replicas.ErrUnknown):
		return nil, kafkaapi.ErrNoReplica
	case errors.Is(err, replicas.ErrMissing):
		return nil, fmt.Errorf("%w: %w", partition.ErrOffline, err)
	}
	return x, err
}

// Stop shuts the node down: it stops reading requests, sends pending responses, syncs the logs and writes the clean
// shutdown marker. It gives up if the node is stalled.
func (b *Broker) Stop() error {
	b.ready.Store(false)
	b.beating()
	b.handOver() // Only waits for other nodes, so it runs outside the stall watchdog.
	return b.watch.await(b.stop)
}

func (b *Broker) stop() error {
	patience, cancel := context.WithTimeout(context.Background(), stopPatience)
	defer cancel()
	var stopping sync.WaitGroup
	stopping.Go(func() { b.doors.stop(patience) })
	stopping.Go(func() { b.stopBridge(patience) })
	b.replicas.Load().Resign()
	b.coordinators.Load().close() // Members waiting in a rebalance would outlast the shutdown timeout.
	stopping.Wait()
	b.stopHTTP(patience)
	b.cancel()
	b.running.Wait()
	b.cluster.close()
	return errors.Join(b.quorum.Close(), b.replicas.Load().Close(b.cluster.BrokerEpoch()), b.closeMetadata())
}

// abandon releases the resources of a failed startup.
func (b *Broker) abandon() {
	b.cancel()
	if b.http != nil {
		b.http.Close()
	}
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	b.doors.stop(gone)
	b.stopBridge(gone)
	if c := b.coordinators.Load(); c != nil {
		c.close()
	}
	b.running.Wait()
	if b.cluster != nil {
		b.cluster.close()
	}
	if b.quorum != nil {
		b.quorum.Close()
	}
	if r := b.replicas.Load(); r != nil {
		r.Abandon()
	}
	for _, d := range b.dirs {
		d.Close()
	}
	b.closeMetadata()
}
