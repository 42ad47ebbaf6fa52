package rfc46

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// A consumer delivers three records in order: one from before it subscribed, one that triggers a fetch, and one
// live. With the latest policy, it starts at the second.
func TestConsumerDeliversOldAndLiveRecordsInOrder(t *testing.T) {
	c := newConsumerTest(t, ConsumerOptions{Reset: Earliest})
	c.Subscribe(startTime, "hello")
	c.expectEffects(`G hello from C`)
	c.receive(0, record(Record, "hello", "P", "hello", 1))
	c.expectEffects(`F P from C hello 0 +100000`)
	c.receive(0, record(DirectRecord, "C", "P", "hello", 0))
	c.receive(0, record(DirectRecord, "C", "P", "hello", 1))
	c.receive(0, record(DirectRecord, "C", "P", "hello", 1)) // A duplicate from a store.
	c.receive(0, record(Record, "hello", "P", "hello", 2))
	c.expectEffects(`deliver hello/P 0 "0"`, `deliver hello/P 1 "1"`, `deliver hello/P 2 "2"`)

	c = newConsumerTest(t, ConsumerOptions{})
	c.Subscribe(startTime, "hello")
	c.receive(0, record(Record, "hello", "P", "hello", 1))
	c.expectEffects(`G hello from C`, `deliver hello/P 1 "1"`)
	c.receive(0, record(Record, "hello", "P", "hello", 0))
	c.expectEffects()
}

func TestResetPolicyChoosesFirstFetch(t *testing.T) {
	f := func(o ConsumerOptions, m *Message, want ...string) {
		t.Helper()
		c := newConsumerTest(t, o)
		c.Subscribe(startTime, "t")
		c.Drain()
		c.receive(0, m)
		c.expectEffects(want...)
	}
	head, direct := record(Head, "t", "P", "t", 3), record(DirectHead, "C", "P", "t", 3)
	all := ConsumerOptions{Reset: Earliest}
	f(all, head, `F P from C t 0 +100000`)
	f(all, direct, `F P from C t 0 +100000`)
	f(ConsumerOptions{}, head, `F P from C t 3 +99997`)
	f(ConsumerOptions{Reset: AfterLatest}, head)
	f(ConsumerOptions{Reset: AfterLatest}, record(Record, "t", "P", "t", 3), `deliver t/P 3 "3"`)
	f(ConsumerOptions{Reset: AfterLatest}, direct)
	f(ConsumerOptions{}, direct)

	// A consumer with positions requests heads from stores, but resumes only the partitions that have a position.
	at := ConsumerOptions{Positions: map[Partition]uint64{{"t", "P"}: 2}}
	f(at, head, `F P from C t 2 +99998`)
	f(at, direct, `F P from C t 2 +99998`)
	f(at, record(DirectHead, "C", "Q", "t", 3))
	f(at, record(Record, "t", "P", "t", 1))
	f(at, record(Record, "t", "P", "t", 2), `deliver t/P 2 "2"`)
	c := newConsumerTest(t, at)
	c.Subscribe(startTime, "t")
	c.expectEffects(`G t from C`)
	c.receive(0, storeHello("C", "S"))
	c.expectEffects(`W S from C ["t"]`)
	if d := cmp.Diff(at.Positions, c.Positions()); d != "" {
		t.Error(d)
	}
}

// A consumer with the latest policy misses the last records of a partition whose producer is gone. It learns of them
// from the stores. The simulation found this case (seed 3923).
func TestLatestPolicyFetchesTailFromStores(t *testing.T) {
	c := newConsumerTest(t, ConsumerOptions{HeadRequestInterval: time.Minute})
	c.Subscribe(startTime, "t")
	c.Drain()
	c.receive(0, record(Record, "t", "P", "t", 2))
	c.expectEffects(`deliver t/P 2 "2"`)
	c.Tick(after(2 * time.Minute))
	c.expectEffects(`G t from C`)
	c.receive(0, record(DirectHead, "C", "P", "t", 6))
	c.receive(0, record(DirectHead, "C", "Q", "t", 6)) // An old partition.
	c.expectEffects(`F P from C t 3 +99997`)
}

// A subscription also receives the topics that start with the subscribed one.
func TestSubscriptionMatchesTopicPrefix(t *testing.T) {
	f := func(o ConsumerOptions, topic string, want ...string) {
		t.Helper()
		c := newConsumerTest(t, o)
		c.Subscribe(startTime, topic)
		c.Drain()
		for _, subject := range []string{"id", "idle", "other"} {
			c.receive(0, record(Record, subject, "P", subject, 0))
		}
		c.expectEffects(want...)
		if n := len(c.Positions()); n != len(want) {
			t.Errorf("it tracks %d partitions", n)
		}
	}
	f(ConsumerOptions{}, "id", `deliver id/P 0 "0"`)
	f(ConsumerOptions{Siblings: true}, "id", `deliver id/P 0 "0"`, `deliver idle/P 0 "0"`)
	f(ConsumerOptions{}, "", `deliver id/P 0 "0"`, `deliver idle/P 0 "0"`, `deliver other/P 0 "0"`)
	f(ConsumerOptions{Siblings: true}, "", `deliver id/P 0 "0"`, `deliver idle/P 0 "0"`, `deliver other/P 0 "0"`)
}

func TestUnsubscribeStopsDelivery(t *testing.T) {
	c := newConsumerTest(t, ConsumerOptions{Reset: Earliest})
	c.Subscribe(startTime, "b")
	c.Subscribe(startTime, "a")
	c.Subscribe(startTime, "a")
	c.expectEffects(`G b from C`, `G a from C`)
	if d := cmp.Diff([]string{"a", "b"}, c.Subscription()); d != "" {
		t.Error(d)
	}
	c.receive(0, record(Record, "a", "P", "a", 0))
	c.receive(0, record(Record, "a", "P", "a", 2))
	c.expectEffects(`F P from C a 1 +99999`, `deliver a/P 0 "0"`)
	c.Unsubscribe("a")
	c.Unsubscribe("never")
	c.receive(0, record(Record, "a", "P", "a", 1))
	c.Tick(after(10 * time.Second))
	c.expectEffects()
	c.Subscribe(startTime, "a")
	c.receive(0, record(Record, "a", "P", "a", 3))
	c.expectEffects(`G a from C`, `F P from C a 1 +99999`)
	c.Unsubscribe("a")
	c.Unsubscribe("b")
	if d := c.Deadline(); !d.IsZero() {
		t.Errorf("without topics something is due at %v", d)
	}
}

// An unanswered fetch is retried with growing backoff. A head from a store resets the backoff. A fetch that makes
// slow progress is not repeated.
func TestUnansweredFetchIsRetried(t *testing.T) {
	c := newConsumerTest(t, ConsumerOptions{Reset: Earliest, HeadRequestInterval: time.Hour})
	c.Subscribe(startTime, "t")
	c.Drain()
	c.receive(0, record(Head, "t", "P", "t", 9))
	c.expectEffects(`F P from C t 0 +100000`)
	due := func(want time.Duration) {
		t.Helper()
		d := c.Deadline()
		if got := d.Sub(startTime); got != want {
			t.Fatalf("due after %v, want %v", got, want)
		}
		c.Tick(d.Add(-1))
		c.expectEffects()
		c.Tick(d)
		c.expectEffects(`F P from C t 0 +100000`)
	}
	c.receive(0, record(Head, "t", "P", "t", 9))
	c.receive(0, record(Record, "t", "P", "t", 10))
	c.expectEffects()
	for _, s := range []time.Duration{1, 3, 7, 15, 23, 31} {
		due(s * time.Second)
	}
	c.receive(31500*time.Millisecond, record(DirectHead, "C", "P", "t", 9))
	c.expectEffects()
	due(32 * time.Second)

	c.receive(33*time.Second, record(DirectRecord, "C", "P", "t", 0))
	c.expectEffects(`deliver t/P 0 "0"`)
	c.Tick(c.Deadline())
	c.expectEffects() // The fetch has made progress.
	c.Tick(c.Deadline())
	c.expectEffects(`F P from C t 1 +99999`)
	for i := range uint64(10) {
		c.receive(60*time.Second, record(DirectRecord, "C", "P", "t", i+1))
	}
	c.Drain()
	if d := c.Deadline(); !d.Equal(after(time.Hour)) {
		t.Errorf("the consumer has caught up, but a timer is due at %v", d)
	}
	c.Tick(c.Deadline())
	c.expectEffects(`G t from C`)
}

// If more than one chunk is missing, each fetch follows the last without waiting for a head.
func TestLargeGapIsFetchedInChunks(t *testing.T) {
	c := newConsumerTest(t, ConsumerOptions{Reset: Earliest})
	c.Subscribe(startTime, "t")
	c.Drain()
	c.receive(0, record(DirectHead, "C", "P", "t", 250_000))
	c.expectEffects(`F P from C t 0 +100000`)
	for i := range uint64(250_001) {
		c.receive(0, record(DirectRecord, "C", "P", "t", i))
		out := c.Drain()
		if n := len(out.Deliveries); n != 1 {
			t.Fatalf("%d deliveries of record %d", n, i)
		}
		got := showAll(out.Sends)
		switch i {
		case 99_999:
			expect(t, got, `F P from C t 100000 +100000`)
		case 199_999:
			expect(t, got, `F P from C t 200000 +100000`)
		default:
			expect(t, got)
		}
	}
}

// Records that retention deleted are skipped, with a notification, once no node has served them within the timeout.
func TestDeletedRecordsAreSkipped(t *testing.T) {
	start := func(o ConsumerOptions) consumerTest {
		o.Reset = Earliest
		c := newConsumerTest(t, o)
		c.Subscribe(startTime, "t")
		c.Drain()
		return c
	}
	gone := func(first, last uint64) *Message {
		m := record(DirectHead, "C", "P", "t", last)
		m.First = first
		return m
	}
	c := start(ConsumerOptions{})
	c.receive(0, gone(500, 999))
	c.expectEffects(`F P from C t 0 +100000`)
	c.receive(time.Second, gone(700, 1200)) // Another store has deleted more.
	for c.Deadline().Before(after(5 * time.Second)) {
		now := c.Deadline()
		c.Tick(now)
		c.expectEffects(`F P from C t 0 +100000`)
		c.receive(now.Sub(startTime), gone(700, 1200))
	}
	c.Tick(after(5 * time.Second))
	c.expectEffects(`F P from C t 500 +99500`, `skip t/P 0 to 500`)
	c.receive(6*time.Second, record(DirectRecord, "C", "P", "t", 500))
	c.expectEffects(`deliver t/P 500 "500"`)

	// Another node has them after all.
	c = start(ConsumerOptions{})
	c.receive(0, gone(500, 999))
	c.Drain()
	c.receive(time.Second, record(DirectRecord, "C", "P", "t", 0))
	c.expectEffects(`deliver t/P 0 "0"`)
	c.Tick(after(5 * time.Second))
	c.Tick(after(6 * time.Second))
	c.expectEffects(`F P from C t 1 +99999`)

	// A single report that is not repeated is not enough, because its sender may be gone.
	c = start(ConsumerOptions{})
	c.receive(0, gone(500, 999))
	for c.Deadline().Before(after(20 * time.Second)) {
		c.Tick(c.Deadline())
	}
	if n := len(c.Drain().Skips); n != 0 {
		t.Errorf("it skipped %d times", n)
	}
	c.receive(20*time.Second, gone(500, 999))
	c.Tick(c.Deadline())
	c.expectEffects(`F P from C t 500 +99500`, `skip t/P 0 to 500`)

	// If the producer no longer has the records, the stores may still have them.
	c = start(ConsumerOptions{})
	c.Handle(startTime, gone(500, 999), nil, "P")
	for range 10 {
		c.Tick(c.Deadline())
	}
	if n := len(c.Drain().Skips); n != 0 {
		t.Errorf("it skipped %d times", n)
	}

	// All records are gone, so there is nothing to fetch, only a position to continue from.
	c = start(ConsumerOptions{})
	c.receive(0, gone(1000, 999))
	c.Drain()
	for range 3 {
		now := c.Deadline()
		c.Tick(now)
		c.receive(now.Sub(startTime), gone(1000, 999))
	}
	c.expectEffects(`F P from C t 0 +100000`, `F P from C t 0 +100000`, `skip t/P 0 to 1000`)
	if d := c.Deadline(); !d.Equal(after(time.Minute)) {
		t.Errorf("due at %v", d.Sub(startTime))
	}
}

// A consumer tracks at most MaxPartitions partitions, and ignores messages addressed to other nodes.
func TestConsumerLimitsTrackedPartitions(t *testing.T) {
	c := newConsumerTest(t, ConsumerOptions{Reset: Earliest, MaxPartitions: 2})
	c.Subscribe(startTime, "")
	c.Drain()
	for i := range 3 {
		c.receive(0, record(Record, "t", fmt.Sprint("P", i), "t", 0))
	}
	c.expectEffects(`deliver t/P0 0 "0"`, `deliver t/P1 0 "0"`)
	if c.OverLimit() != 1 {
		t.Errorf("%d messages over the partition limit", c.OverLimit())
	}
	c.receive(0, record(DirectRecord, "D", "P0", "t", 1))
	c.receive(0, record(DirectHead, "D", "P0", "t", 1))
	c.receive(0, storeHello("D", "S"))
	c.receive(0, fetch("P", "D", "t", 0, 1))
	c.receive(0, ack("P", "t", 1))
	c.expectEffects()
	c.receive(0, record(Head, "t", "P0", "t", MaxSequence))
	c.expectEffects(`F P0 from C t 1 +99999`)
	if d := cmp.Diff(map[Partition]uint64{{"t", "P0"}: MaxSequence}, c.Lag()); d != "" {
		t.Error(d)
	}
}
