package simulation

import (
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// consumer is a simulated consumer whose application stores its positions.
type consumer struct {
	w       *simulation
	clock   func() time.Time
	reset   rfc46.Reset
	topic   string
	node    *node // Nil while it is down.
	machine *rfc46.Consumer

	subscribedAt time.Time // By the simulation's clock.
	since        map[string]time.Time
	next         map[rfc46.Partition]uint64
	got          map[record]bool
	// destroyed are the records that it skipped while no store had a copy. A backup may bring them back too late.
	destroyed map[record]bool
}

func (w *simulation) addConsumer(reset rfc46.Reset, topic string) *consumer {
	c := &consumer{w: w, clock: w.newClock(), reset: reset, topic: topic, subscribedAt: w.now, next: map[rfc46.Partition]uint64{}, got: map[record]bool{}}
	c.since, c.destroyed = map[string]time.Time{topic: c.clock()}, map[record]bool{}
	w.consumers = append(w.consumers, c)
	c.start()
	return c
}

func (c *consumer) start() {
	address := c.w.newID("C")
	c.machine = rfc46.NewConsumer(rfc46.ConsumerOptions{
		Address: address, Reset: c.reset, Positions: c.next, Since: c.since, GapTimeout: gapTimeout, Chunk: 7, HeadRequestInterval: headInterval,
	})
	c.node = c.w.newNode("c", address, append(rfc46.ConsumerPrefixes(address), rfc46.TopicPrefixes(c.topic)...))
	c.node.subscribed = func(prefix []byte) { c.machine.Subscribed(prefix); c.drain() }
	c.node.handle = func(m *rfc46.Message, content []byte, from string) {
		c.machine.Handle(c.clock(), m, content, from)
		c.drain()
	}
	c.node.tick = func() {
		if isDue(c.machine.Deadline(), c.clock()) {
			c.machine.Tick(c.clock())
		}
		c.drain()
	}
	c.machine.Subscribe(c.clock(), c.topic)
	c.node.runTimers()
}

func (c *consumer) stopOrStart() {
	if c.node == nil {
		c.start()
		return
	}
	c.w.kill(c.node)
	c.node = nil
}

func (c *consumer) drain() {
	out := c.machine.Drain()
	c.node.publish(out.Sends)
	c.w.events["stall"] += len(out.Stalls)
	for _, s := range out.Skips {
		c.w.events["skip"]++
		for r := range c.w.storedBy {
			if r.Partition == s.Partition && s.From <= r.sequence && r.sequence < s.To && !c.w.hasIntactCopy(r) {
				c.destroyed[r] = true
			}
		}
		if _, hasBegun := c.next[s.Partition]; hasBegun || c.reset == rfc46.Earliest {
			c.advance(s.Partition, s.From, s.To)
		}
	}
	for _, d := range out.Deliveries {
		r := record{d.Partition, d.Sequence, string(d.Content)}
		if !c.wants(r) || !c.w.published[r] {
			c.w.fatalf("a consumer of %q gets %v", c.topic, r)
		}
		c.got[r] = true
		c.advance(d.Partition, d.Sequence, d.Sequence+1)
	}
}

func (c *consumer) wants(r record) bool { return c.topic == "" || c.topic == r.Subject }

// advance verifies that the consumer passes records only with a report, and repeats none.
func (c *consumer) advance(p rfc46.Partition, from, to uint64) {
	next, known := c.next[p]
	if to <= from || from != next && (known || c.reset == rfc46.Earliest) {
		c.w.fatalf("%v: %s goes from %d to %d after %d", p, c.node.address, from, to, next)
	}
	c.next[p] = to
}

// check returns an error if a record is due to the consumer but has not arrived.
func (c *consumer) check(r record) error {
	if isOld := c.reset != rfc46.Earliest && c.w.publishedAt[r.content].Before(c.subscribedAt); c.wants(r) && !isOld && !c.got[r] && !c.destroyed[r] {
		return fmt.Errorf("%s with policy %d lacks %v, and is at %d", c.node.address, c.reset, r, c.machine.Positions()[r.Partition])
	}
	return nil
}
