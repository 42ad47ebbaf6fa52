package active_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/controller/active"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	sessionTimeout    = 9 * time.Second
	heartbeatInterval = 2 * time.Second // The heartbeat interval.
	rebalanceInterval = 5 * time.Minute
	self              = model.NodeID(1)
	nodes             = 4
)

// testCluster simulates a quorum that this node leads, the brokers, and the network between them.
type testCluster struct {
	t      *testing.T
	active *active.Controller
	run    context.Context
	all    sync.WaitGroup

	mu           sync.Mutex
	leads        bool
	term         model.Epoch
	tracker      *metadata.Tracker
	brokers      [nodes + 1]*broker
	blockedLinks map[[2]model.NodeID]bool // One-way firewall rules.
}

// broker is a simulated broker process.
type broker struct {
	id        model.NodeID
	epoch     int64
	closed    bool // The broker's listener is closed.
	dead      bool
	conn      context.Context // The connection that carries its heartbeats.
	closeConn context.CancelFunc
}

// runCluster runs a test against a cluster in virtual time.
func runCluster(t *testing.T, rules controller.Rules, do func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		c := newCluster(ctx, t, rules)
		do(t, c)
		cancel()
		c.all.Wait()
	})
}

func newCluster(ctx context.Context, t *testing.T, rules controller.Rules) *testCluster {
	c := &testCluster{t: t, leads: true, tracker: metadata.NewTracker(metadata.Empty()), blockedLinks: map[[2]model.NodeID]bool{}}
	if _, err := c.tracker.Apply(0, controller.Bootstrap(1)); err != nil {
		t.Fatal(err)
	}
	c.active = active.New(active.Options{
		Quorum: c, Rules: rules, Self: self, ClusterID: "c", HeartbeatInterval: 2 * time.Second, SessionTimeout: sessionTimeout, RebalanceInterval: rebalanceInterval, Probe: c.probe, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
	c.run = ctx
	c.all.Go(func() { c.active.Run(ctx) })
	for id := self; id <= nodes; id++ {
		c.start(id)
	}
	return c
}

// start starts a new incarnation of a broker.
func (c *testCluster) start(id model.NodeID) {
	c.t.Helper()
	q := wire.NewBrokerRegistrationRequest()
	q.BrokerID, q.ClusterID, q.LogDirs = int32(id), "c", []model.UUID{{byte(id)}}
	rand.Read(q.IncarnationID[:])
	for _, f := range append(controller.Features(), controller.Feature{Name: nodehealth.DirectVersion, Max: 1}) {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	resp := c.active.Serve(c.run, q).(*wire.BrokerRegistrationResponse)
	if resp.ErrorCode != 0 {
		c.t.Fatal(wire.ErrorCode(resp.ErrorCode))
	}
	b := &broker{id: id, epoch: resp.BrokerEpoch}
	c.mu.Lock()
	c.brokers[id] = b
	c.mu.Unlock()
	c.heartbeat(b)
	c.all.Go(func() {
		for time.Sleep(heartbeatInterval); c.heartbeat(b); {
			time.Sleep(heartbeatInterval)
		}
	})
}

// heartbeat sends a heartbeat, on a new connection if the last one has closed.
func (c *testCluster) heartbeat(b *broker) bool {
	c.mu.Lock()
	if b.conn == nil || b.conn.Err() != nil {
		b.conn, b.closeConn = context.WithCancel(c.run)
	}
	dead, line := b.dead, b.conn
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.CurrentMetadataOffset = int32(b.id), b.epoch, int64(c.tracker.Image().End())-1
	c.mu.Unlock()
	if !dead && c.run.Err() == nil {
		c.active.Serve(line, q)
	}
	return !dead && c.run.Err() == nil
}

// updateBroker modifies a broker under the lock.
func (c *testCluster) updateBroker(id model.NodeID, change func(*broker)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c.brokers[id])
}

// crash ends the process of a broker.
func (c *testCluster) crash(id model.NodeID) {
	c.updateBroker(id, func(b *broker) { b.dead, b.closed = true, true; b.closeConn() })
}

func (c *testCluster) reject(by, at model.NodeID, yes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.blockedLinks[[2]model.NodeID{by, at}] = yes
}

// probe implements [active.Options].
func (c *testCluster) probe(_ context.Context, by, at model.NodeID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.brokers[by].dead:
		return context.DeadlineExceeded
	case c.brokers[at].closed || c.blockedLinks[[2]model.NodeID{by, at}]:
		return syscall.ECONNREFUSED
	}
	return nil
}

// Leads implements [active.Quorum].
func (c *testCluster) Leads() (model.Epoch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.term, c.leads
}

// Image implements [active.Quorum].
func (c *testCluster) Image() *metadata.Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tracker.Image()
}

// decideMu serializes Decide calls. It is separate from the cluster's lock because the callback calls Leads.
var decideMu sync.Mutex

// Decide implements [active.Quorum]. It fails the test if a live broker is fenced.
func (c *testCluster) Decide(_ context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	decideMu.Lock()
	defer decideMu.Unlock()
	before := c.Image()
	records, err := decide(before)
	if err != nil || len(records) == 0 {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.tracker.Apply(before.End(), records); err != nil {
		c.t.Error(err)
	}
	for _, b := range before.Live() {
		if now := c.tracker.Image().Broker(b.ID); now.Epoch == b.Epoch && now.Fenced && !c.brokers[b.ID].dead {
			c.t.Errorf("node %d was fenced although it is alive", b.ID)
		}
	}
	return nil
}

// Propose implements [active.Quorum].
func (c *testCluster) Propose(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	return c.Decide(ctx, decide)
}

// awaitFenced waits until a broker is fenced, and returns how long that took.
func (c *testCluster) awaitFenced(id model.NodeID) time.Duration {
	c.t.Helper()
	began := time.Now()
	for !c.Image().Broker(id).Fenced {
		if time.Since(began) > 2*sessionTimeout {
			c.t.Fatalf("node %d is not fenced", id)
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}

func rules(t *testing.T) controller.Rules {
	t.Helper()
	cfg, _, err := config.Load(config.Sources{Options: []string{"node.id=1"}, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	return controller.Rules{Config: cfg, Random: rand.Reader}
}

// Closed connections, reopened listeners and a one-way firewall never get a live broker fenced. A crashed broker is
// fenced immediately.
func TestOnlyCrashedBrokersAreFencedEarly(t *testing.T) {
	rules := rules(t)
	for seed := range seeds.Each(t, 60) {
		runCluster(t, rules, func(t *testing.T, c *testCluster) {
			rng := mathrand.New(mathrand.NewPCG(seed, 0))
			some := func() model.NodeID { return model.NodeID(2 + rng.IntN(nodes-1)) }
			for range 30 {
				id, by := some(), model.NodeID(1+rng.IntN(nodes))
				rejects := rng.IntN(2) == 0
				c.reject(by, id, rejects)
				c.updateBroker(id, func(b *broker) {
					if rng.IntN(3) > 0 {
						b.closeConn()
					}
					b.closed = !rejects
				})
				time.Sleep(time.Duration(rng.IntN(40)) * time.Millisecond)
				c.updateBroker(id, func(b *broker) { b.closed = false })
				time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
				c.reject(by, id, false)
				time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
			}
			time.Sleep(heartbeatInterval) // Every broker has reconnected.
			id := some()
			c.crash(id)
			if took := c.awaitFenced(id); took > 200*time.Millisecond {
				t.Errorf("seed %d: the crash was detected only after %v", seed, took)
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// If the evidence of a crash is incomplete, the broker is fenced only when its session expires.
func TestInconclusiveCrashWaitsForSessionTimeout(t *testing.T) {
	rules := rules(t)
	f := func(name string, do func(c *testCluster)) {
		t.Run(name, func(t *testing.T) {
			runCluster(t, rules, func(t *testing.T, c *testCluster) {
				time.Sleep(time.Minute)
				do(c)
				if took := c.awaitFenced(2); took < sessionTimeout-heartbeatInterval || took > sessionTimeout+time.Second {
					t.Errorf("fenced after %v", took)
				}
			})
		})
	}
	f("the heartbeat connection stays open", func(c *testCluster) { c.updateBroker(2, func(b *broker) { b.dead = true }) })
	f("the broker accepts connections", func(c *testCluster) { c.updateBroker(2, func(b *broker) { b.dead = true; b.closeConn() }) })
	f("another broker has just crashed", func(c *testCluster) {
		c.crash(3)
		c.awaitFenced(3)
		c.crash(2)
	})
	f("no other node can confirm the crash", func(c *testCluster) {
		for _, id := range []model.NodeID{3, 4} {
			c.updateBroker(id, func(b *broker) { b.dead = true })
		}
		c.crash(2)
	})
}

// Leadership returns to the preferred replicas in one check, although a batch of elections is smaller.
func TestAllLeadersReturnInOneCheck(t *testing.T) {
	b, _, err := config.Load(config.Sources{Options: []string{"node.id=1"}, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	rules := controller.Rules{Config: b, Random: rand.Reader}
	runCluster(t, rules, func(t *testing.T, c *testCluster) {
		spec := controller.TopicSpec{Name: "t", Partitions: -1, Replication: -1}
		var reorder []controller.Reassignment
		for i := range int32(2500) {
			spec.Assignment = append(spec.Assignment, controller.ReplicaAssignment{Partition: i, Nodes: []model.NodeID{2, 3}})
			reorder = append(reorder, controller.Reassignment{Partition: model.Partition{Topic: "t", Index: i}, Replicas: []model.NodeID{3, 2}})
		}
		err := c.Decide(t.Context(), func(image *metadata.Image) ([]metadata.Record, error) {
			records, _, err := rules.CreateTopics(image, []controller.TopicSpec{spec})
			return records, err
		})
		if err == nil {
			err = c.Decide(t.Context(), func(image *metadata.Image) ([]metadata.Record, error) {
				records, _ := rules.Reassign(image, reorder, true)
				return records, nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(rebalanceInterval + 10*time.Second)
		for i, p := range c.Image().Topic("t").Partitions {
			if p.Leader != 3 {
				t.Fatalf("partition %d is led by node %d", i, p.Leader)
			}
		}
	})
}
