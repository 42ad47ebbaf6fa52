package bridge

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// expectSkipped checks the gaps in the bridge's acknowledgement, and in its request to a store that has all records.
func (f forked) expectSkipped(want rfc46.Ranges) {
	f.Helper()
	last := uint64(f.part(producer).replica.End()) - 1
	head := rfc46.Message{Kind: rfc46.Head, Subject: []byte(producer.Subject), Address: []byte(producer.Address), Sequence: last}
	for kind, m := range map[rfc46.Kind]rfc46.Message{rfc46.Ack: head, rfc46.GetBranch: headOf(producer, last, rfc46.Detail{Store: "other"})} {
		var got rfc46.Ranges
		for _, s := range f.hear(m).Sends {
			if s.Kind == kind {
				got = s.Detail.Gaps
			}
		}
		if !slices.Equal(got, want) {
			f.Errorf("the message %c has the gaps %v, want %v", kind, got, want)
		}
	}
}

func TestSkippedRecordsOutlastLeaderAndRetention(t *testing.T) {
	f := newForked(t)
	f.store(producer, 25, 30, left)
	f.deleteRecords(0, 30)
	f.failOver()
	f.expectSkipped(rfc46.Span(20, 25))
}

func TestNewLeaderOffersNoSkippedRecord(t *testing.T) {
	f := newForked(t)
	f.store(producer, 25, 30, left)
	f.failOver()
	f.currentTable().loadTips(f.part(producer))
	f.expectHolding(producer, rfc46.Holding{End: 30, Gaps: rfc46.Span(20, 25), Tips: []rfc46.Tip{tip(left, 19), tip(left, 29)}})
}

func TestGapReachesBackToTheStartOfAnotherBranch(t *testing.T) {
	f := newForked(t)
	f.store(producer, 25, 30, right)
	f.expectSkipped(rfc46.Span(10, 25))
	f.expectHolding(producer, rfc46.Holding{End: 30, Gaps: rfc46.Span(20, 25), Tips: []rfc46.Tip{tip(left, 19), tip(right, 29)}})
}

func TestGapThatWasNeverAppendedDoesNotCount(t *testing.T) {
	f := newForked(t)
	f.pass(runOf(producer, 25, 30, left))
	f.expectLogEnd(producer, 20)
	f.respond()
	f.failOver()
	f.store(producer, 20, 30, left)
	f.failOver()
	f.expectSkipped(nil)
}

func TestSkippedStartIsNeitherDeletedNorOld(t *testing.T) {
	f, second := newForked(t), rfc46.Partition{Subject: "t", Address: "B"}
	f.addProducers("t", "B")
	f.failOver()
	f.store(second, 5, 10, rfc46.Epoch{})
	f.failOver()
	if h := f.part(second).holding(); h.Start != 0 || !slices.Equal(h.Gaps, rfc46.Span(0, 5)) {
		t.Errorf("the bridge offers %+v", h)
	}
	if old, ok := f.reader.Locate(second, time.Now().Add(-time.Hour)); !ok || old.Sequence != 0 {
		t.Errorf("the old records end at %d: %t", old.Sequence, ok)
	}
}
