//go:build integration

package dafka

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// A consumer can keep its position as the offsets of a Kafka group, on a broker that stores the mesh. Kafka's admin
// clients can read and reset them.
func TestPositionInGroup(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	p := b.producer("letters")
	b.publish(p, 0, 100)
	flush(t, p)
	grouped := func(c *dafka.Config) { c.Consumer.Group, c.Consumer.Brokers = "readers", []string{b.node.Addr} }
	admin := kadm.NewClient(b.client())
	committed := func() int64 {
		t.Helper()
		offsets, err := admin.FetchOffsets(testContext(t), "readers")
		if err != nil {
			t.Fatal(err)
		}
		o, _ := offsets.Lookup("letters", 0)
		return o.At
	}
	c := b.consumer("letters", grouped)
	b.expect(c, p, 0, 60)
	if err := c.Close(testContext(t)); err != nil || committed() != 60 {
		t.Fatalf("closed: %v; the group is at %d", err, committed())
	}
	b.node.Kill()
	b.node.Again()
	admin = kadm.NewClient(b.client()) // franz-go does not retry FindCoordinator on a connection to the killed process.
	c = b.consumer("letters", grouped)
	b.expect(c, p, 60, 40)
	if err := c.Close(testContext(t)); err != nil || committed() != 100 {
		t.Fatalf("closed: %v; the group is at %d", err, committed())
	}
	back := kadm.Offsets{}
	back.AddOffset("letters", 0, 30, -1)
	if err := admin.CommitAllOffsets(testContext(t), "readers", back); err != nil {
		t.Fatal(err)
	}
	b.expect(b.consumer("letters", grouped), p, 30, 70)
	_, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: b.configWith([]func(*dafka.Config){grouped, func(c *dafka.Config) { c.Consumer.Positions = "x" }})})
	if !errors.Is(err, dafka.ErrConfig) {
		t.Errorf("both a group and a positions file: %v", err)
	}
}

func flush(t *testing.T, p *dafka.Producer) {
	t.Helper()
	if err := p.Flush(testContext(t)); err != nil {
		t.Fatal(err)
	}
}

func TestGroupGetsProducerThatCameAndWent(t *testing.T) {
	b := newBridgedMesh(t)
	inGroup := func(c *dafka.Config) {
		c.Consumer.Reset, c.Consumer.Group, c.Consumer.Brokers = dafka.Latest, "readers", []string{b.node.Addr}
	}
	// The group subscribes after the first producer, and is stopped during the second.
	for run := range 2 {
		p := b.producer("letters")
		b.publish(p, 0, 10)
		b.finish(p)
		time.Sleep(10 * time.Millisecond) // Timestamps are in milliseconds.
		c := b.consumer("letters", inGroup)
		if run > 0 {
			b.expect(c, p, 0, 10)
		}
		must(t, c.Close(testContext(t)))
	}
}

func TestGroupGetsFirstProducerOfAnEmptyOrMissingTopic(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	inGroup := func(c *dafka.Config) {
		c.Consumer.Reset, c.Consumer.Group, c.Consumer.Brokers = dafka.Latest, "readers", []string{b.node.Addr}
	}
	_, err := kadm.NewClient(b.client()).CreateTopic(testContext(t), 2, 1, nil, "letters")
	must(t, err)
	for _, topic := range []string{"letters", "missing"} {
		must(t, b.consumer(topic, inGroup).Close(testContext(t)))
		p := b.producer(topic)
		b.publish(p, 0, 10)
		b.finish(p)
		b.expect(b.consumer(topic, inGroup), p, 0, 10)
	}
}

func TestGroupOfAllTopicsOrAPrefixGetsATopicThatAppearsWhileItIsStopped(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	for _, prefix := range []string{"", "sensor"} {
		inGroup := func(c *dafka.Config) {
			c.Consumer.Reset, c.Consumer.Group, c.Consumer.Brokers, c.Consumer.Siblings = dafka.Latest, "readers"+prefix, []string{b.node.Addr}, prefix != ""
		}
		must(t, b.consumer(prefix, inGroup).Close(testContext(t)))
		p := b.producer(prefix + "new")
		b.publish(p, 0, 10)
		b.finish(p)
		b.expect(b.consumer(prefix, inGroup), p, 0, 10)
	}
}

func TestGroupResumesInAPublishedTopic(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	inGroup := func(c *dafka.Config) {
		c.Consumer.Reset, c.Consumer.Group, c.Consumer.Brokers = dafka.Latest, "readers", []string{b.node.Addr}
	}
	_, err := b.admin.CreateTopic(testContext(t), 1, 1, map[string]*string{"dafka.publish": new("true")}, "orders")
	must(t, err)
	must(t, b.consumer("orders", inGroup).Close(testContext(t)))
	for _, order := range []string{"first", "second"} {
		must(t, b.client().ProduceSync(testContext(t), &kgo.Record{Topic: "orders", Value: []byte(order)}).FirstErr())
		c := b.consumer("orders", inGroup)
		if r, err := c.Next(testContext(t)); string(r.Content) != order {
			t.Fatalf("got %q, want %q: %v", r.Content, order, err)
		}
		must(t, c.Close(testContext(t)))
	}
}

func TestGroupFollowsATopicThatIsCreatedAgain(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	inGroup := func(c *dafka.Config) {
		c.Consumer.Reset, c.Consumer.Group, c.Consumer.Brokers = dafka.Latest, "readers", []string{b.node.Addr}
	}
	c := b.consumer("letters", inGroup)
	gone := b.producer("letters")
	b.publish(gone, 0, 100)
	b.finish(gone)
	b.expect(c, gone, 0, 100)
	must(t, c.Close(testContext(t)))

	// The next producer gets partition 1 at first, and partition 0 of the new topic.
	p := b.producer("letters", func(c *dafka.Config) { c.Producer.MinAcks = 2 })
	b.publish(p, 0, 10)
	b.await("the producer has a partition", func() bool { return len(b.producers("letters")) == 2 })
	c = b.consumer("letters", inGroup)
	b.expect(c, p, 0, 10)
	_, err := b.admin.DeleteTopic(testContext(t), "letters")
	must(t, err)
	b.await("the topic is created again", func() bool { return len(b.producers("letters")) == 1 })
	b.publish(p, 10, 10)
	b.expect(c, p, 10, 10)
	must(t, c.Close(testContext(t)))
	b.publish(p, 20, 10)
	b.expect(b.consumer("letters", inGroup), p, 20, 10)
}

// The group's first commit is where the topic ends. The test raises it, as if the topic had lost records since.
func TestGroupStartsBelowAnEndThatTheTopicHasLost(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	inGroup := func(c *dafka.Config) {
		c.Consumer.Reset, c.Consumer.Group, c.Consumer.Brokers = dafka.Latest, "readers", []string{b.node.Addr}
	}
	_, err := b.admin.CreateTopic(testContext(t), 1, 1, map[string]*string{"dafka.publish": new("true")}, "orders")
	must(t, err)
	produce := func(order string, at time.Time) {
		must(t, b.client().ProduceSync(testContext(t), &kgo.Record{Topic: "orders", Value: []byte(order), Timestamp: at}).FirstErr())
	}
	produce("old", time.Now().Add(-time.Hour))
	must(t, b.consumer("orders", inGroup).Close(testContext(t)))
	offsets, err := b.admin.FetchOffsets(testContext(t), "readers")
	must(t, err)
	start, _ := offsets.Lookup("orders", 0)
	start.At++
	must(t, b.admin.CommitAllOffsets(testContext(t), "readers", kadm.OffsetsList{start.Offset}.Offsets()))

	produce("first", time.Now())
	produce("second", time.Now())
	if r, err := b.consumer("orders", inGroup).Next(testContext(t)); string(r.Content) != "first" {
		t.Errorf("got %q: %v", r.Content, err)
	}
}

func TestGroupKeepsEpochsUntilItIsReset(t *testing.T) {
	b := newBridgedMesh(t, "offsets.topic.num.partitions=1")
	p := b.producer("letters")
	b.publish(p, 0, 10)
	b.finish(p)
	config := b.config
	config.Consumer.Group, config.Consumer.Brokers = "readers", []string{b.node.Addr}
	run := func(checkpoint []byte) string {
		c, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: &config, Checkpoint: checkpoint})
		must(t, err)
		must(t, c.Close(testContext(t)))
		return string(c.Checkpoint())
	}
	epochs, err := rfc46.History{{Epoch: rfc46.ProducerEpochID(0, time.Now(), "a"), To: 10}}.MarshalText()
	must(t, err)
	run(fmt.Appendf(nil, `[{"topic":"letters","producer":%q,"next":10,"epochs":%q}]`, p.Address(), epochs))
	if got := run(nil); !strings.Contains(got, string(epochs)) {
		t.Errorf("after a restart: %s", got)
	}
	back := kadm.Offsets{}
	back.AddOffset("letters", 0, 3, -1)
	must(t, b.admin.CommitAllOffsets(testContext(t), "readers", back))
	if got := run(nil); strings.Contains(got, "epochs") || !strings.Contains(got, `"next": 3`) {
		t.Errorf("after a reset: %s", got)
	}
}
