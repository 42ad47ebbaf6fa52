package sharepartition

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/model"
)

// fixture drives a share partition over a log of batches.
type fixture struct {
	*Partition
	t        *testing.T
	settings config.ShareDelivery
	log      []LogBatch
	now      time.Time
}

// newFixture returns a share partition at offset 0 of a log with batches of the given sizes.
func newFixture(t *testing.T, sizes ...int) *fixture {
	f := &fixture{t: t, now: time.Unix(1000, 0), settings: config.ShareDelivery{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxLocks: 100, Renew: true}}
	next := model.Offset(0)
	for _, n := range sizes {
		f.log = append(f.log, LogBatch{First: next, Last: next + model.Offset(n) - 1})
		next += model.Offset(n)
	}
	f.Partition = New(&f.settings, share.State{})
	return f
}

// acquire reads the log as the driver does.
func (f *fixture) acquire(q Request) []Acquired {
	from, ok := f.Next()
	if !ok {
		return nil
	}
	until := f.Until(q)
	if until <= from {
		f.t.Fatalf("asked to read from %d until %d", from, until)
	}
	var read []LogBatch
	for _, b := range f.log {
		if b.Last >= from && (len(read) == 0 || read[len(read)-1].Last+1 < until) {
			read = append(read, b)
		}
	}
	return f.Acquire(nil, f.now, q, from, read)
}

// expect checks what a request acquires, in the form FIRST-LASTxCOUNT.
func (f *fixture) expect(q Request, want string) {
	f.t.Helper()
	var got []string
	for _, a := range f.acquire(q) {
		got = append(got, fmt.Sprintf("%d-%dx%d", a.First, a.Last, a.Count))
	}
	if strings.Join(got, " ") != want {
		f.t.Fatalf("acquired %q, want %q", got, want)
	}
}

func (f *fixture) ack(want error, member string, first, last model.Offset, types ...int8) {
	f.t.Helper()
	if _, err := f.Acknowledge(f.now, member, []Ack{{first, last, types}}); !errors.Is(err, want) {
		f.t.Fatalf("acknowledging %d-%d: %v, want %v", first, last, err, want)
	}
}

// write checks and completes the next write.
func (f *fixture) write(succeeds bool, want string) {
	f.t.Helper()
	_, change, ok := f.TakeWrite()
	if got := fmt.Sprint(change.Start, change.Complete, change.Batches); !ok || want != "" && got != want {
		f.t.Fatalf("wrote %s (%v), want %s", got, ok, want)
	}
	f.Written(succeeds)
}

func (f *fixture) expectStart(want model.Offset) {
	f.t.Helper()
	if f.Start() != want {
		f.t.Fatalf("start offset %d, want %d", f.Start(), want)
	}
}

func upTo(member string, n int64) Request {
	return Request{Member: member, MaxRecords: n, BatchSize: n}
}

func exactly(member string, n int64) Request {
	return Request{Member: member, MaxRecords: n, Strict: true}
}

func TestAcquireModes(t *testing.T) {
	f := newFixture(t, 4, 4, 4, 4, 4, 4)
	f.expect(upTo("a", 5), "0-7x1")
	f.expect(exactly("b", 3), "8-10x1")
	f.expect(Request{Member: "c", MaxRecords: 50, BatchSize: 5}, "11-15x1 16-23x1")
	f.expect(upTo("a", 5), "")
}

func TestTransitionsWaitForTheirWrite(t *testing.T) {
	f := newFixture(t, 5)
	f.expect(upTo("a", 5), "0-4x1")
	f.ack(nil, "a", 0, 3, Accept, Release, Reject, Gap)
	f.expect(upTo("b", 5), "")
	f.ack(ErrNotAcquired, "a", 0, 0, Accept)
	f.expectStart(0)
	f.write(true, "0 3 [{0 0 2 1} {1 1 0 1} {2 2 4 1} {3 3 4 1}]")
	f.expectStart(1)
	f.expect(upTo("b", 5), "1-1x2")
}

func TestInvalidAcknowledgementsChangeNothing(t *testing.T) {
	f := newFixture(t, 3, 3)
	f.ack(ErrNotAcquired, "a", 0, 0, Accept)
	f.expect(upTo("a", 1), "0-2x1")
	f.expect(upTo("b", 1), "3-5x1")
	f.ack(ErrNotAcquired, "a", 0, 3, Accept)
	f.ack(ErrNotDelivered, "b", 3, 6, Accept)
	if _, err := f.Acknowledge(f.now, "a", []Ack{{0, 1, []int8{Accept}}, {1, 2, []int8{Accept}}}); !errors.Is(err, ErrNotAcquired) {
		t.Fatalf("overlapping acknowledgements: %v", err)
	}
	f.settings.Renew = false
	f.ack(ErrRenewDisabled, "a", 0, 1, Accept, Renew)
	if _, change, ok := f.TakeWrite(); ok {
		t.Fatalf("wrote %v", change)
	}
}

func TestFailedWriteUndoesOnlyAcknowledgements(t *testing.T) {
	f := newFixture(t, 2, 2, 2)
	f.expect(upTo("a", 1), "0-1x1")
	f.expect(upTo("b", 1), "2-3x1")
	f.expect(upTo("c", 1), "4-5x1")
	f.ack(nil, "a", 0, 1, Accept)
	f.ack(nil, "c", 4, 5, Accept)
	f.ReleaseAll(f.now, "b")
	f.ReleaseAll(f.now, "c")
	f.write(false, "")
	f.Expire(f.now)
	f.ack(nil, "a", 0, 1, Accept)
	f.write(true, "0 2 [{0 1 2 1} {2 3 0 1} {4 5 0 1}]")
}

func TestLocksExpireUnlessRenewed(t *testing.T) {
	f := newFixture(t, 4)
	f.expect(upTo("a", 4), "0-3x1")
	f.now = f.now.Add(20 * time.Second)
	f.ack(nil, "a", 2, 3, Renew)
	f.now = f.now.Add(10 * time.Second)
	if next := f.Expire(f.now); next.Sub(f.now) != 20*time.Second {
		t.Fatalf("the next lock ends in %v", next.Sub(f.now))
	}
	f.write(true, "0 0 [{0 1 0 1}]")
	f.ack(ErrNotAcquired, "a", 0, 1, Accept)
	f.expect(upTo("b", 4), "0-1x2")
}

func TestOneSlowRecordStopsThePartitionAtTheLockLimit(t *testing.T) {
	f := newFixture(t, 1, 90, 20, 20)
	f.expect(upTo("slow", 1), "0-0x1")
	f.expect(upTo("a", 500), "1-110x1")
	f.ack(nil, "a", 1, 110, Accept)
	f.write(true, "")
	f.expect(upTo("a", 500), "")
	f.ack(nil, "slow", 0, 0, Accept)
	f.write(true, "0 111 [{0 0 2 1}]")
	f.expect(upTo("a", 500), "111-130x1")
}

func TestHugeBatchIsCut(t *testing.T) {
	newFixture(t, 1_000_000).expect(upTo("a", 1), "0-20099x1")
}

// A record that always fails ends up alone, so that it takes no other record to the delivery limit.
func TestRedeliveryIsThrottled(t *testing.T) {
	f := newFixture(t, 8)
	for _, want := range []string{"0-7x1", "0-7x2", "0-7x3", "0-3x4", "0-0x5"} {
		f.expect(upTo("a", 100), want)
		f.ReleaseAll(f.now, "a")
		f.write(true, "")
	}
	f.expectStart(1)
	f.expect(upTo("a", 100), "1-1x5")
	if c := f.TakeCounts(); c.Exhausted != 1 || c.Acquired != 30 {
		t.Fatalf("counts %+v", c)
	}
}

func TestAbortedAndCompactedOffsetsAreArchived(t *testing.T) {
	f := newFixture(t)
	f.log = []LogBatch{{1000, 1001, true}, {1002, 1003, false}, {1010, 1011, false}, {1012, 1013, true}, {1014, 1014, false}}
	f.expect(upTo("a", 50), "")
	f.expect(upTo("a", 50), "1002-1003x1 1010-1011x1 1014-1014x1")
	f.write(true, "1002 8 [{1004 1009 4 0} {1012 1013 4 0}]")
	f.ReleaseAll(f.now, "a")
	f.write(true, "")
	f.log = f.log[4:] // Compaction removes records that are waiting for redelivery.
	f.expect(upTo("a", 1), "1014-1014x2")
	f.write(true, "")
	f.expectStart(1014)
}

func TestLogStartMovesIntoAnAcquiredRange(t *testing.T) {
	f := newFixture(t, 10)
	f.expect(upTo("a", 10), "0-9x1")
	f.SkipTo(6)
	if write, err := f.Acknowledge(f.now, "a", []Ack{{0, 3, []int8{Accept}}}); write == 0 || err != nil {
		t.Fatalf("write %d, %v: the acknowledgement has to wait for the new start offset", write, err)
	}
	f.ack(nil, "a", 4, 7, Reject, Reject, Accept, Release)
	f.write(true, "6 1 [{6 6 2 1} {7 7 0 1}]")
	f.expect(upTo("b", 10), "7-7x2")
}

func TestFirstStartOffsetIsStoredBeforeAnyDelivery(t *testing.T) {
	f := newFixture(t, 3, 3)
	f.Partition = New(&f.settings, share.State{Start: model.NoOffset})
	f.Begin(3)
	f.write(false, "3 0 []")
	f.expect(upTo("a", 10), "")
	f.write(true, "3 0 []")
	f.expect(upTo("a", 10), "3-5x1")
}

func TestNewLeaderContinuesFromStoredState(t *testing.T) {
	f := newFixture(t, 20)
	f.settings.DeadLetters.Topic = "dlq.x"
	f.Partition = New(&f.settings, share.State{Start: 2, Batches: []share.Batch{
		{First: 2, Last: 3, State: share.Acknowledged, Count: 1},
		{First: 6, Last: 7, State: share.Available, Count: 2},
		{First: 8, Last: 9, State: share.Archiving, Count: 5},
	}})
	f.expectStart(4)
	f.expect(upTo("a", 100), "4-5x1 6-7x3 10-19x1")
	f.ack(nil, "a", 4, 4, Reject)
	f.write(true, "4 0 [{4 4 3 1}]")
	letters := f.DeadLetters(2)
	if got := fmt.Sprint(letters); got != "[{4 4 1 true} {8 8 5 false}]" {
		t.Fatalf("dead letters %s", got)
	}
	f.Archive(letters, 5)
	f.write(true, "4 1 [{4 4 4 1}]")
	if got := fmt.Sprint(f.DeadLetters(10)); got != "[{8 9 5 false}]" {
		t.Fatalf("dead letters %s", got)
	}
}
