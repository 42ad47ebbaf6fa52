package copystate

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// layout gives each batch's offset, and what it is unless it has data.
func layout(batches []byte) string {
	var all []string
	for b := range mirror.Batches(batches) {
		text := fmt.Sprint(b.BaseOffset())
		if c, err := b.Control(); err == nil {
			text += fmt.Sprintf(":%v(%d)", c.Type, b.ProducerID())
		} else if b.Count() == 0 {
			text += ":empty"
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func TestSkipsWhatTheSourceDeleted(t *testing.T) {
	two := []producerstate.Producer{{ID: 7}, {ID: 8}}
	for name, c := range map[string]struct {
		open       []producerstate.Producer
		start, end model.Offset
		fetched    record.Batch
		appended   string
		skippedEnd model.Offset
		err        string
	}{
		"records follow":          {start: 6, end: 8, fetched: batch(t, 6, "gh"), appended: "6", skippedEnd: 6},
		"start inside a batch":    {start: 6, end: 8, fetched: batch(t, 5, "fgh"), appended: "5", skippedEnd: 5},
		"start inside next batch": {open: two, start: 4, end: 5, fetched: batch(t, 3, "de"), appended: "3"},
		"nothing is left":         {start: 6, end: 6, appended: "5:empty", skippedEnd: 6},
		"no room in the response": {start: 6, end: 8},
		"open transactions":       {open: two, start: 6, end: 8, fetched: batch(t, 6, "gh"), appended: "4:ABORT(7) 5:ABORT(8) 6", skippedEnd: 6},
		"no room for markers":     {open: two, start: 4, end: 5, fetched: batch(t, 4, "e"), err: "too few"},
		"another log":             {start: 4, end: 5, fetched: batch(t, 2, "xyz"), err: "other records"},
	} {
		s, rules := New(start, 0), Rules{FollowsStart: true, SameTopic: true, Open: c.open}
		s.Connect(3)
		s.OutOfRange(start, rules, c.start)
		got := layout(s.Fetched(start, rules, Response{Start: c.start, End: c.end, Records: c.fetched}, batch(t, 0, "abc")))
		want := metadata.MirrorSkips{}.With(3, c.skippedEnd)
		if got != c.appended || s.Skipped != want || s.Unverified || s.Failed != (c.err != "") || !strings.Contains(s.Error, c.err) {
			t.Errorf("%s: appended %q, want %q; state %+v", name, got, c.appended, s)
		}
	}
}

// Without topic ids, a recreated topic looks the same, so the earlier records must not be deleted at once.
func TestSkipWithoutTopicIDIsUnverified(t *testing.T) {
	s, rules := New(start, 0), Rules{FollowsStart: true}
	s.Connect(3)
	s.OutOfRange(start, rules, 6)
	if s.Fetched(start, rules, Response{Start: 6, End: 7, Records: batch(t, 6, "g")}, nil); !s.Checked || !s.Unverified {
		t.Errorf("state %+v", s)
	}
}

func TestOverdueMirrorCrossesGapsOnlyOnceThatIsStored(t *testing.T) {
	last := batch(t, 0, "abc")
	emptiedMarker := record.Batch(record.AppendEmptied(nil, record.EndTxnMarker(8, 0, 0, record.Commit, 0)))
	emptiedMarker.SetBaseOffset(5)
	r := Response{End: 9, Records: slices.Concat(last, batch(t, 4, "e"), emptiedMarker, batch(t, 7, "h"))}
	s, rules := New(start, 0), Rules{Compacted: true, CompactedHere: true, Orphaned: []producerstate.Producer{{ID: 7}, {ID: 8}}}
	s.Connect(3)
	if got := s.Fetched(start.Add(time.Minute), rules, r, last); got != nil || s.Failed || !s.MissesTombstones {
		t.Fatalf("appended %q, state %+v", layout(got), s)
	}
	rules.WillReconcile = true
	got := layout(s.Fetched(start.Add(time.Minute), rules, r, last))
	if want := "3:ABORT(7) 4 5:ABORT(8) 7"; got != want || s.MissesTombstones || s.CaughtUp {
		t.Errorf("appended %q, want %q; state %+v", got, want, s)
	}
}

func TestTimeLeft(t *testing.T) {
	now, first := start.Add(time.Minute), sourceOffsets{start, 100, 1000}
	for name, c := range map[string]struct {
		retention  Retention
		start, end model.Offset
		want       time.Duration
	}{
		"no limit":          {Retention{Age: -1}, 100, 2000, Never},
		"by age":            {Retention{Age: time.Hour}, 100, 2000, 59 * time.Minute},
		"overdue":           {Retention{Age: time.Second}, 100, 2000, 0},
		"by size":           {Retention{Age: -1, BySize: true}, 100, 1200, 2 * time.Minute},
		"deleted by client": {Retention{Age: time.Hour}, 200, 1000, 3 * time.Minute},
	} {
		s := State{End: 500, SourceStart: c.start, SourceEnd: c.end, first: first, lastTimestamp: start.UnixMilli()}
		if got := s.TimeLeft(now, c.retention); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
