//go:build integration

package dafka

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/dafka/tower"
)

// waitTimeout bounds any wait on a loaded machine.
const waitTimeout = time.Minute

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// mesh has a tower, and the configuration with which nodes find it.
type mesh struct {
	*testing.T
	tower  *tower.Tower
	config dafka.Config
}

func newMesh(t *testing.T) *mesh {
	m := &mesh{T: t, config: *dafka.DefaultConfig()}
	m.config.Tower.Sub, m.config.Tower.Pub, m.config.Beacon.Bind = "tcp://127.0.0.1:*", "tcp://127.0.0.1:*", "tcp://127.0.0.1:*"
	m.config.Beacon.Address = "127.0.0.1"
	m.config.Beacon.Interval, m.config.Producer.HeadInterval = 50*time.Millisecond, 100*time.Millisecond
	m.config.Consumer.Reset = dafka.Earliest
	m.startTower()
	return m
}

func (m *mesh) startTower() {
	m.Helper()
	tw, err := tower.New(&m.config, nil)
	if err != nil {
		m.Fatal(err)
	}
	m.tower = tw
	m.config.Beacon.Sub, m.config.Beacon.Pub = []string{tw.Sub()}, []string{tw.Pub()}
	m.Cleanup(func() { _ = tw.Close(context.Background()) })
}

func (m *mesh) producer(topic string, change ...func(*dafka.Config)) *dafka.Producer {
	m.Helper()
	p, err := dafka.NewProducer(topic, dafka.ProducerOptions{Config: m.configWith(change)})
	if err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() { _ = p.Close(canceledContext()) })
	return p
}

func (m *mesh) consumer(topic string, change ...func(*dafka.Config)) *dafka.Consumer {
	m.Helper()
	c, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: m.configWith(change)})
	if err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() { _ = c.Close(canceledContext()) })
	if err := c.Subscribe(topic); err != nil {
		m.Fatal(err)
	}
	return c
}

func (m *mesh) configWith(change []func(*dafka.Config)) *dafka.Config {
	c := m.config
	for _, f := range change {
		f(&c)
	}
	return &c
}

// canceledContext makes Close return without waiting.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func (m *mesh) publish(p *dafka.Producer, first, n int) {
	m.Helper()
	ctx := testContext(m.T)
	for i := first; i < first+n; i++ {
		if seq, err := p.Publish(ctx, content(p, i)); err != nil || seq != uint64(i) {
			m.Fatalf("sequence %d: %v", seq, err)
		}
	}
}

func content(p *dafka.Producer, i int) []byte {
	return fmt.Appendf(nil, "%s %s %d", p.Topic(), p.Address(), i)
}

// expect consumes exactly n records of a producer, in order, starting at first.
func (m *mesh) expect(c *dafka.Consumer, p *dafka.Producer, first, n int) {
	m.Helper()
	ctx := testContext(m.T)
	for i := first; i < first+n; i++ {
		r, err := c.Next(ctx)
		if err != nil {
			m.Fatalf("record %d: %v; lag %v, %+v", i, err, c.Lag(), c.Stats())
		}
		if r.Topic != p.Topic() || r.Producer != p.Address() || r.Sequence != uint64(i) || string(r.Content) != string(content(p, i)) {
			m.Fatalf("record %d is %+v", i, r)
		}
	}
}

// Without a store, a consumer gets live records, and fetches earlier ones from the producer.
func TestConsumerWorksWithoutStore(t *testing.T) {
	m := newMesh(t)
	p := m.producer("letters")
	m.publish(p, 0, 600)
	early := m.consumer("letters")
	m.expect(early, p, 0, 600)
	m.publish(p, 600, 5000)
	m.expect(early, p, 600, 5000)
	if n, bytes := p.Unacked(); n != 5600 || bytes == 0 {
		t.Errorf("%d records, %d bytes are unacknowledged", n, bytes)
	}
	if want := []string{"letters"}; !slices.Equal(early.Subscription(), want) {
		t.Errorf("%v", early.Subscription())
	}
}

// A durable producer that is closed or killed before a store has all its records restarts with the same address and
// publishes them again.
func TestDurableProducerRepublishes(t *testing.T) {
	m := newMesh(t)
	dir := t.TempDir()
	durable := func(c *dafka.Config) { c.Producer.Dir = dir }
	p := m.producer("letters", durable)
	m.publish(p, 0, 300)
	if _, err := dafka.NewProducer("letters", dafka.ProducerOptions{Config: m.configWith([]func(*dafka.Config){durable})}); !errors.Is(err, dafka.ErrDir) {
		t.Errorf("two producers have one directory: %v", err)
	}
	if err := p.Persist(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if err := p.Close(canceledContext()); !errors.Is(err, dafka.ErrUnacked) {
		t.Errorf("closed: %v", err)
	}
	if _, err := p.Publish(t.Context(), nil); !errors.Is(err, dafka.ErrClosed) {
		t.Errorf("published when closed: %v", err)
	}
	if _, err := dafka.NewProducer("parcels", dafka.ProducerOptions{Config: m.configWith([]func(*dafka.Config){durable})}); !errors.Is(err, dafka.ErrDir) {
		t.Errorf("another topic: %v", err)
	}
	again := m.producer("letters", durable)
	if again.Address() != p.Address() {
		t.Errorf("%s was %s", again.Address(), p.Address())
	}
	m.publish(again, 300, 10)
	m.expect(m.consumer("letters"), p, 0, 310)
}

// With a positions file, a consumer resumes where the previous one stopped.
func TestConsumerResumesFromPositionsFile(t *testing.T) {
	m := newMesh(t)
	p := m.producer("letters")
	m.publish(p, 0, 100)
	file := filepath.Join(t.TempDir(), "positions")
	kept := func(c *dafka.Config) { c.Consumer.Positions = file }
	c := m.consumer("letters", kept)
	m.expect(c, p, 0, 60)
	if err := c.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	c = m.consumer("letters", kept)
	m.expect(c, p, 60, 40)
	if got := c.Positions(); len(got) != 1 || got[dafka.Partition{Topic: "letters", Producer: p.Address()}] != 100 {
		t.Errorf("%v", got)
	}
	if err := os.WriteFile(file, []byte(`[{"topic":"a"`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: m.configWith([]func(*dafka.Config){kept})}); !errors.Is(err, dafka.ErrConfig) {
		t.Errorf("a torn file: %v", err)
	}
	nowhere := func(c *dafka.Config) { c.Consumer.Positions = filepath.Join(file, "no", "directory") }
	if _, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: m.configWith([]func(*dafka.Config){nowhere})}); !errors.Is(err, dafka.ErrConfig) {
		t.Errorf("a missing directory: %v", err)
	}
}

// Nodes start without a tower, discover each other when it starts, and do so again after it was down.
func TestNodesWaitForTower(t *testing.T) {
	m := newMesh(t)
	sub, pub := m.tower.Sub(), m.tower.Pub()
	if err := m.tower.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	p := m.producer("letters")
	c := m.consumer("letters")
	m.publish(p, 0, 10)
	m.config.Tower.Sub, m.config.Tower.Pub = sub, pub
	m.startTower()
	m.expect(c, p, 0, 10)
	if err := m.tower.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	for c.Stats().Peers > 0 { // This takes beacon/timeout.
		time.Sleep(10 * time.Millisecond)
	}
	m.publish(p, 10, 10)
	m.startTower()
	m.expect(c, p, 10, 10)
}

// A subscription matches the topic name exactly, unless the C implementation's prefix matching is enabled. The empty
// name matches all topics.
func TestSubscriptionMatchesExactTopic(t *testing.T) {
	m := newMesh(t)
	exact := m.consumer("id")
	prefix := m.consumer("id", func(c *dafka.Config) { c.Consumer.Siblings = true })
	all := m.consumer("")
	idle, id := m.producer("idle"), m.producer("id")
	m.publish(idle, 0, 5)
	m.publish(id, 0, 5)
	m.expect(exact, id, 0, 5)
	for _, c := range []*dafka.Consumer{prefix, all} {
		got := map[string]int{}
		for range 10 {
			r, err := c.Next(testContext(t))
			if err != nil {
				t.Fatal(err)
			}
			got[r.Topic]++
		}
		if got["id"] != 5 || got["idle"] != 5 {
			t.Errorf("%v", got)
		}
	}
	if err := exact.Unsubscribe("id"); err != nil || len(exact.Subscription()) != 0 {
		t.Errorf("%v, subscribed to %v", err, exact.Subscription())
	}
}

// In a mesh with CURVE keys, nodes with no keys or other keys can neither receive nor send.
func TestCurveKeysExcludeOtherNodes(t *testing.T) {
	m := newMesh(t)
	open := m.config
	m.config.Public, m.config.Secret = dafka.GenerateKeys()
	m.config.Tower.Sub, m.config.Tower.Pub = "tcp://127.0.0.1:*", "tcp://127.0.0.1:*"
	m.startTower()
	p := m.producer("letters")
	c := m.consumer("letters")
	otherKeys := m.config
	otherKeys.Public, otherKeys.Secret = dafka.GenerateKeys()
	open.Beacon.Sub, open.Beacon.Pub = m.config.Beacon.Sub, m.config.Beacon.Pub
	var outsiders []*dafka.Consumer
	for _, config := range []dafka.Config{otherKeys, open} {
		outsiders = append(outsiders, m.consumer("letters", func(c *dafka.Config) { *c = config }))
	}
	m.publish(p, 0, 100)
	m.expect(c, p, 0, 100)
	for i, s := range outsiders {
		if n := s.Stats(); n.Peers != 0 || n.Received != 0 {
			t.Errorf("unauthorized consumer %d: %+v", i, n)
		}
	}
	m.config.Secret = otherKeys.Secret
	if _, err := dafka.NewProducer("letters", dafka.ProducerOptions{Config: &m.config}); err == nil {
		t.Error("a mismatched key pair was accepted")
	}
}

// An observer reports the nodes, their roles and their partitions.
func TestObserverReportsNodes(t *testing.T) {
	m := newMesh(t)
	p, c := m.producer("letters"), m.consumer("letters")
	m.publish(p, 0, 7)
	o, err := dafka.Observe(&m.config, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close(canceledContext())
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		roles := map[string]dafka.NodeInfo{}
		for _, n := range o.Nodes() {
			roles[n.Address] = n
		}
		parts := o.Partitions()
		if len(roles) == 2 && roles[p.Address()].Role == dafka.RoleProducer && roles[c.Address()].Role == dafka.RoleConsumer &&
			slices.Equal(roles[c.Address()].Topics, []string{"letters"}) && len(parts) == 1 && parts[0].Published == 7 && parts[0].Live {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%+v %+v", o.Nodes(), parts)
		}
	}
}

// Nodes that know two towers keep working when one of them stops.
func TestMeshSurvivesLossOfOneTower(t *testing.T) {
	m := newMesh(t)
	first, sub, pub := m.tower, m.tower.Sub(), m.tower.Pub()
	m.config.Tower.Sub, m.config.Tower.Pub = "tcp://127.0.0.1:*", "tcp://127.0.0.1:*"
	m.startTower()
	m.config.Beacon.Sub, m.config.Beacon.Pub = append(m.config.Beacon.Sub, sub), append(m.config.Beacon.Pub, pub)
	p, c := m.producer("letters"), m.consumer("letters")
	m.publish(p, 0, 10)
	m.expect(c, p, 0, 10)
	if err := first.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	late := m.consumer("letters")
	m.publish(p, 10, 10)
	m.expect(late, p, 0, 20)
	m.expect(c, p, 10, 10)
}
