package consume_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// withAndWithoutGroup runs a test without a group, and with each group protocol.
func withAndWithoutGroup(t *testing.T, f func(*testing.T, *cluster.Map, consume.Options)) {
	t.Run("no group", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, s endpoint) { f(t, s.dial(t), consume.Options{}) })
	})
	forEachProtocol(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		o.Group = createUniqueTopic(t, m, "group", 1)
		f(t, m, o)
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *reader) wantValues(want ...string) {
	r.Helper()
	if got := r.readN(len(want)); !slices.Equal(got, want) {
		r.Fatalf("got %q, want %q", got, want)
	}
}

// pollUntilAssigned polls until the consumer has n partitions. No record may arrive meanwhile.
func (r *reader) pollUntilAssigned(n int) {
	r.Helper()
	for ctx := testContext(r.TB); ; {
		short, cancel := context.WithTimeout(ctx, shortInterval)
		records, err := r.Poll(short)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			r.Fatalf("Poll returned %d records and %v, with the assignment %v", len(records), err, r.Assignment())
		}
		if len(r.Assignment()) == n {
			return
		}
	}
}

func TestSubscriptionChangesWhileConsuming(t *testing.T) {
	t.Parallel()
	withAndWithoutGroup(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		a, b := createUniqueTopic(t, m, "a", 1), createUniqueTopic(t, m, "b", 1)
		produceValues(t, m, a, 0, "a0", "a1")
		produceValues(t, m, b, 0, "b0")
		o.Topics, o.MaxRecords = []string{a}, 1
		r := newReader(t, m, o)
		r.wantValues("a0")

		// a1 has been fetched already, and must not be returned.
		check(t, errors.Join(r.Subscribe(b), r.Unsubscribe(a)))
		r.wantValues("b0")
		r.pollUntilAssigned(1)
		if got := r.Subscription(); !slices.Equal(got, []string{b}) {
			t.Errorf("the subscription is %q", got)
		}
		check(t, r.Unsubscribe(b))
		r.pollUntilAssigned(0)

		check(t, r.Subscribe(a))
		if o.Group == "" { // The position was committed only if the consumer is in a group.
			clear(r.next)
			r.wantValues("a0")
		}
		r.wantValues("a1")
	})
}

func TestSubscribeWakesWaitingPoll(t *testing.T) {
	t.Parallel()
	withAndWithoutGroup(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		topic := createUniqueTopic(t, m, "a", 1)
		o.RebalanceTimeout = 5 * time.Second // The member must know that Poll is waiting, or it leaves the group.
		r := newReader(t, m, o)
		polled, ctx := make(chan error, 1), testContext(t)
		go func() {
			_, err := r.Poll(ctx)
			polled <- err
		}()
		time.Sleep(shortInterval)
		check(t, r.Subscribe(topic))
		time.Sleep(2 * o.RebalanceTimeout)
		produceValues(t, m, topic, 0, "a0")
		check(t, <-polled)
	})
}

func TestSubscribeHonoursLatestOnlyForExistingTopics(t *testing.T) {
	t.Parallel()
	withAndWithoutGroup(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		a, b := createUniqueTopic(t, m, "a", 1), createUniqueTopic(t, m, "b", 1)
		produceValues(t, m, b, 0, "old")
		o.Topics, o.Start = []string{a}, consume.Latest
		r := newReader(t, m, o)
		r.awaitPosition(model.Partition{Topic: a})
		check(t, r.Subscribe(b, b+".later"))
		r.awaitPosition(model.Partition{Topic: b})
		produceValues(t, m, b, 0, "new")
		r.wantValues("new")
		createTopic(t, m, b+".later", 1)
		produceValues(t, m, b+".later", 0, "first")
		r.wantValues("first")
	})
}

func TestInvalidSubscribeIsRejected(t *testing.T) {
	c := consume.New(nil, consume.Options{})
	check(t, c.Assign(model.Partition{Topic: "a"}))
	if c.Subscribe("b") == nil {
		t.Error("Subscribe succeeded after Assign")
	}
	check(t, errors.Join(c.Assign(), c.Subscribe("b")))
	if c.Assign(model.Partition{Topic: "a"}) == nil || c.Subscribe("") == nil {
		t.Error("Assign after Subscribe, or an empty topic name, was accepted")
	}
	check(t, c.Close(t.Context()))
	if err := c.Subscribe("c"); !errors.Is(err, consume.ErrClosed) {
		t.Errorf("Subscribe after Close: %v", err)
	}
}

func TestPollNamesMissingTopic(t *testing.T) {
	t.Parallel()
	withAndWithoutGroup(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		missing := createUniqueTopic(t, m, "a", 1) + ".missing"
		o.Topics = []string{missing}
		r := newReader(t, m, o)
		pollUntil := func(what string, ok func(error) bool) {
			t.Helper()
			for ctx := testContext(t); ; {
				short, cancel := context.WithTimeout(ctx, shortInterval)
				_, err := r.Poll(short)
				cancel()
				if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
					t.Fatalf("%s: %v", what, err)
				}
				if ok(err) {
					return
				}
			}
		}
		pollUntil("before the topic exists", func(err error) bool {
			return errors.Is(err, wire.UnknownTopicOrPartition) && strings.Contains(err.Error(), missing)
		})
		createTopic(t, m, missing, 1)
		pollUntil("after the topic is created", func(err error) bool { return err == context.DeadlineExceeded })
	})
}

func TestStartAtOffset(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s endpoint) {
		m := s.dial(t)
		topic := createUniqueTopic(t, m, "a", 1)
		produceValues(t, m, topic, 0, numbers(0, 6)...)
		from := func(offset model.Offset) *reader {
			return newReader(t, m, consume.Options{Topics: []string{topic}, Start: consume.AtOffset(offset)})
		}
		from(0).wantValues(numbers(0, 6)...)
		from(3).wantValues("3", "4", "5")
		if _, err := from(-1).Poll(testContext(t)); err == nil || !strings.Contains(err.Error(), "AtOffset") {
			t.Errorf("a negative offset: %v", err)
		}

		r := from(7)
		var outOfRange *consume.OffsetError
		if _, err := r.Poll(testContext(t)); !errors.As(err, &outOfRange) || outOfRange.Offset != 7 {
			t.Fatalf("an offset past the end: %v", err)
		}
		check(t, r.SeekTo(consume.AtOffset(5)))
		r.wantValues("5")

		deleteRecords(t, m, topic, 4)
		from(1).wantValues("4", "5")
		clear(r.next)
		check(t, r.Seek(model.Partition{Topic: topic}, 2)) // The position is below the log start offset.
		r.wantValues("4", "5")
	})
}
