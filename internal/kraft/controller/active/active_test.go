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
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	session  = 9 * time.Second
	interval = 2 * time.Second // The heartbeat interval.
	self     = model.NodeID(1)
	nodes    = 4
)

// testCluster simulates a quorum that this node leads, the brokers, and the network between them.
type cluster struct {
	t      *testing.T
	active *active.Controller
	run    context.Context
	all    sync.WaitGroup

	mu      sync.Mutex
	leads   bool
	term    model.Epoch
	track   *metadata.Tracker
	brokers [nodes + 1]*broker
	rejects map[[2]model.NodeID]bool // One-way firewall rules.
}

// broker is a simulated broker process.
type broker struct {
	id     model.NodeID
	epoch  int64
	closed bool // Its listener is closed.
	dead   bool
	line   context.Context // The connection that carries its heartbeats.
	hangUp context.CancelFunc
}

// runCluster runs a test against a cluster in virtual time.
func play(t *testing.T, rules controller.Rules, do func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		c := newCluster(ctx, t, rules)
		do(t, c)
		cancel()
		c.all.Wait()
	})
}

func newCluster(ctx context.Context, t *testing.T, rules controller.Rules) *cluster {
	c := &cluster{t: t, leads: true, track: metadata.NewTracker(metadata.Empty()), rejects: map[[2]model.NodeID]bool{}}
	if _, err := c.track.Apply(0, controller.Format()); err != nil {
		t.Fatal(err)
	}
	c.active = active.New(active.Options{
		Quorum: c, Rules: rules, Self: self, ClusterID: "c", SessionTimeout: session, Replacement: -1, Look: c.look, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
	c.run = ctx
	c.all.Go(func() { c.active.Run(ctx) })
	for id := self; id <= nodes; id++ {
		c.start(id)
	}
	return c
}

// start starts a new incarnation of a broker.
func (c *cluster) start(id model.NodeID) {
	c.t.Helper()
	q := wire.NewBrokerRegistrationRequest()
	q.BrokerID, q.ClusterID, q.LogDirs = int32(id), "c", []model.UUID{{byte(id)}}
	rand.Read(q.IncarnationID[:])
	for _, f := range append(controller.Features(), controller.Feature{Name: controller.DirectVersion, Max: 1}) {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	answer := c.active.Serve(c.run, q).(*wire.BrokerRegistrationResponse)
	if answer.ErrorCode != 0 {
		c.t.Fatal(wire.ErrorCode(answer.ErrorCode))
	}
	b := &broker{id: id, epoch: answer.BrokerEpoch}
	c.mu.Lock()
	c.brokers[id] = b
	c.mu.Unlock()
	c.beat(b)
	c.all.Go(func() {
		for time.Sleep(interval); c.beat(b); {
			time.Sleep(interval)
		}
	})
}

// heartbeat sends a heartbeat, on a new connection if the last one has closed.
func (c *cluster) beat(b *broker) bool {
	c.mu.Lock()
	if b.line == nil || b.line.Err() != nil {
		b.line, b.hangUp = context.WithCancel(c.run)
	}
	dead, line := b.dead, b.line
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.CurrentMetadataOffset = int32(b.id), b.epoch, int64(c.track.Image().End())-1
	c.mu.Unlock()
	if !dead && c.run.Err() == nil {
		c.active.Serve(line, q)
	}
	return !dead && c.run.Err() == nil
}

// updateBroker modifies a broker under the lock.
func (c *cluster) with(id model.NodeID, change func(*broker)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c.brokers[id])
}

// crash ends the process of a broker.
func (c *cluster) crash(id model.NodeID) {
	c.with(id, func(b *broker) { b.dead, b.closed = true, true; b.hangUp() })
}

func (c *cluster) reject(by, at model.NodeID, yes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rejects[[2]model.NodeID{by, at}] = yes
}

// look implements [active.Options].
func (c *cluster) look(_ context.Context, by, at model.NodeID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.brokers[by].dead:
		return context.DeadlineExceeded
	case c.brokers[at].closed || c.rejects[[2]model.NodeID{by, at}]:
		return syscall.ECONNREFUSED
	}
	return nil
}

// Leads implements [active.Quorum].
func (c *cluster) Leads() (model.Epoch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.term, c.leads
}

// Image implements [active.Quorum].
func (c *cluster) Image() *metadata.Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.track.Image()
}

// decideMu serializes Decide calls. It is separate from the cluster's lock because the callback calls Leads.
var deciding sync.Mutex

// Decide implements [active.Quorum]. It fails the test if a live broker is fenced.
func (c *cluster) Decide(_ context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	deciding.Lock()
	defer deciding.Unlock()
	before := c.Image()
	records, err := decide(before)
	if err != nil || len(records) == 0 {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.track.Apply(before.End(), records); err != nil {
		c.t.Error(err)
	}
	for _, b := range before.Live() {
		if now := c.track.Image().Broker(b.ID); now.Epoch == b.Epoch && now.Fenced && !c.brokers[b.ID].dead {
			c.t.Errorf("node %d was fenced although it is alive", b.ID)
		}
	}
	return nil
}

// awaitFenced waits until a broker is fenced, and returns how long that took.
func (c *cluster) fenced(id model.NodeID) time.Duration {
	c.t.Helper()
	began := time.Now()
	for !c.Image().Broker(id).Fenced {
		if time.Since(began) > 2*session {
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
func TestOnlyTheDeadAreFenced(t *testing.T) {
	rules := rules(t)
	for seed := range seeds.Each(t, 60) {
		play(t, rules, func(t *testing.T, c *cluster) {
			rng := mathrand.New(mathrand.NewPCG(seed, 0))
			some := func() model.NodeID { return model.NodeID(2 + rng.IntN(nodes-1)) }
			for range 30 {
				id, by := some(), model.NodeID(1+rng.IntN(nodes))
				rejects := rng.IntN(2) == 0
				c.reject(by, id, rejects)
				c.with(id, func(b *broker) {
					if rng.IntN(3) > 0 {
						b.hangUp()
					}
					b.closed = !rejects
				})
				time.Sleep(time.Duration(rng.IntN(40)) * time.Millisecond)
				c.with(id, func(b *broker) { b.closed = false })
				time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
				c.reject(by, id, false)
				time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
			}
			time.Sleep(interval) // Every broker has reconnected.
			id := some()
			c.crash(id)
			if took := c.fenced(id); took > 200*time.Millisecond {
				t.Errorf("seed %d: the crash was detected only after %v", seed, took)
			}
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// If the evidence of a crash is incomplete, the broker is fenced only when its session expires.
func TestSessionDecides(t *testing.T) {
	rules := rules(t)
	f := func(name string, do func(c *cluster)) {
		t.Run(name, func(t *testing.T) {
			play(t, rules, func(t *testing.T, c *cluster) {
				time.Sleep(time.Minute)
				do(c)
				if took := c.fenced(2); took < session-interval || took > session+time.Second {
					t.Errorf("fenced after %v", took)
				}
			})
		})
	}
	f("the heartbeat connection stays open", func(c *cluster) { c.with(2, func(b *broker) { b.dead = true }) })
	f("the broker accepts connections", func(c *cluster) { c.with(2, func(b *broker) { b.dead = true; b.hangUp() }) })
	f("another broker has just crashed", func(c *cluster) {
		c.crash(3)
		c.fenced(3)
		c.crash(2)
	})
	f("no other node can confirm the crash", func(c *cluster) {
		for _, id := range []model.NodeID{3, 4} {
			c.with(id, func(b *broker) { b.dead = true })
		}
		c.crash(2)
	})
}
