package commitlog

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

// The pass rewrites the segment with an abort marker, but does not read the one with that transaction's records.
func TestRemovalChangesOnlyTheValuesInItsRanges(t *testing.T) {
	l := mustOpen(t, vfs.NewMem(), Options{})
	mustAppend(t, l, keyedBatch(t, record.BuilderOptions{Producer: &record.Producer{ID: 1}, Transactional: true}, 1000, "x=1"), 0)
	put(t, l, "a=1")
	mustAppend(t, l, record.EndTxnMarker(1, 0, 0, record.Abort, 1000), 0)
	if err := l.AppendAborted(AbortedTxn{ProducerID: 1, First: 0, Last: 2, LastStable: 3}); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, keyedBatch(t, record.BuilderOptions{}, 1000, "a=2", "b=1", "c", "d=1"), 0)
	put(t, l, "e=1", "f=1")
	remove := func(o *CleanOptions) { o.Remove = OffsetRanges{{2, 3}, {4, 6}, {7, 8}} }

	belowLimit := cleanOptions(t, l, remove, func(o *CleanOptions) { o.Limit = 7 })
	if _, err := NewCleaner(l).Clean(t.Context(), belowLimit); !errors.Is(err, ErrChanged) {
		t.Errorf("got %v for ranges that may not be compacted yet", err)
	}
	if done := mustClean(t, l, remove); done.End != 0 || done.Segments != 1 {
		t.Errorf("got %+v, want one segment, and the log still dirty", done)
	}
	expectContents(t, l, "0:x=1 1:a=1 2:marker 3:a=2 5:c 6:d=1 8:f=1")
	if aborted, err := l.Aborted(0, l.End()); err != nil || len(aborted) != 1 {
		t.Errorf("the aborted transactions are %v, %v", aborted, err)
	}
	verify(t, l)
}
