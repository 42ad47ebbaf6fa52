package catalog

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

// testLog holds the leader epoch of each record.
type testLog []model.Epoch

func (l testLog) history(start model.Offset) History {
	h := History{Start: start, End: model.Offset(len(l))}
	for o := start; o < h.End; o++ {
		if o == start || l[o] != l[o-1] {
			h.Epochs = append(h.Epochs, commitlog.EpochStart{Epoch: l[o], Start: o})
		}
	}
	return h
}

// randomLogs returns logs that branch off each other, as unclean elections make them, and uploads of their parts.
func randomLogs(rng *rand.Rand) (logs []testLog, uploads map[Segment]testLog) {
	logs, uploads = []testLog{nil}, map[Segment]testLog{}
	for epoch := range model.Epoch(6) {
		parent := logs[rng.IntN(len(logs))]
		l := append(slices.Clone(parent[:rng.IntN(len(parent)+1)]), slices.Repeat(testLog{epoch}, 1+rng.IntN(20))...)
		logs = append(logs, l)
		for range rng.IntN(6) {
			base := rng.IntN(len(l))
			end := base + 1 + rng.IntN(len(l)-base)
			uploads[Segment{Base: model.Offset(base), End: model.Offset(end), LastEpoch: l[end-1], Writer: epoch, Attempt: rng.Uint64()}] = l[:end]
		}
	}
	return logs[1:], uploads
}

func resolved(segments []Segment, uploads map[Segment]testLog, h History) Catalog {
	c := Catalog{Segments: segments, Histories: map[Segment]History{}}
	for _, s := range c.Unresolved(h) {
		c.Histories[s] = uploads[s].history(0)
	}
	return c
}

func holds(s Segment, uploads map[Segment]testLog, l testLog, o model.Offset) bool {
	return s.Base <= o && o < s.End && int(o) < len(l) && uploads[s][o] == l[o]
}

func sorted(uploads map[Segment]testLog) (all []Segment) {
	for s := range uploads {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Segment) int { return int(a.Attempt>>1) - int(b.Attempt>>1) })
	return all
}

// A chain holds a record if and only if some segment does, and never another lineage's record.
func TestChainHoldsExactlyTheLogsRecords(t *testing.T) {
	for seed := range seeds.Each(t, 2000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		logs, uploads := randomLogs(rng)
		for _, l := range logs {
			h := l.history(model.Offset(rng.IntN(len(l))))
			c := resolved(sorted(uploads), uploads, h)
			chain := c.Chain(h)
			for o := h.Start; o < h.End+3; o++ {
				want := slices.ContainsFunc(c.Segments, func(s Segment) bool { return holds(s, uploads, l, o) })
				if got := chain.CoveredFrom(o) > o; got != want || got && !holds(chain.From(o)[0].Segment, uploads, l, o) {
					t.Fatalf("offset %d of %v: chain %v, want a piece: %t", o, l, chain, want)
				}
			}
		}
	}
}

// Whatever a leader deletes, it keeps each of its own records, even those of uploads that are completed later. It
// keeps those of other lineages too, unless an unclean election has dropped them, their time aside is over and the ISR is
// full. It never deletes what a later leader wrote.
func TestCleanupLosesNoRecord(t *testing.T) {
	deleted := 0
	for seed := range seeds.Each(t, 2000) {
		rng := rand.New(rand.NewPCG(seed, 2))
		logs, uploads := randomLogs(rng)
		all, epoch := sorted(uploads), rng.IntN(len(logs))
		incomplete, complete := all[:len(all)/3], all[len(all)/3:]
		leader := Leader{
			Epoch: model.Epoch(epoch), History: logs[epoch].history(model.Offset(rng.IntN(len(logs[epoch])))), FullISR: rng.IntN(2) == 0,
			UncleanEpoch: model.Epoch(rng.IntN(epoch + 1)), KeepSince: int64(rng.IntN(2)),
		}
		c := resolved(complete, uploads, leader.History)
		for _, s := range c.Diverged(leader, incomplete) {
			c.Aside = append(c.Aside, AsideMarker{Segment: s})
		}
		c.Damaged = map[Segment]model.Offset{}
		for _, s := range complete[:len(complete)/4] {
			c.Damaged[s] = s.Base + model.Offset(rng.IntN(3))
		}
		gone := c.Expired(leader).Segments
		for _, d := range c.Sweep(leader, incomplete).Deletions {
			gone = append(gone, d.Segments...)
		}
		deleted += len(gone)
		kept := difference(complete[len(complete)/4:], gone)
		for _, s := range gone {
			if s.Writer > leader.Epoch {
				t.Fatalf("the leader of epoch %d deletes %v", epoch, s)
			}
			needed := logs
			if leader.FullISR && leader.KeepSince > 0 && leader.UncleanEpoch > s.Writer {
				needed = logs[epoch : epoch+1]
			}
			for _, l := range needed {
				for o := max(s.Base, leader.History.Start); o < s.End; o++ {
					if holds(s, uploads, l, o) && !slices.ContainsFunc(kept, func(k Segment) bool { return holds(k, uploads, l, o) }) {
						t.Fatalf("%+v deletes %v, the only segment with offset %d of %v", leader, s, o, l)
					}
				}
			}
		}
	}
	if deleted == 0 && !seeds.Single() {
		t.Error("nothing was ever deleted")
	}
}

func TestSweepWaitsForReplacementAndFullISR(t *testing.T) {
	h := testLog{0, 0, 0, 0, 2, 2}.history(0)
	own, again, foreign := Segment{End: 4, Attempt: 1}, Segment{End: 4, Attempt: 2}, Segment{Base: 4, End: 9}
	for _, c := range []struct {
		complete []Segment
		fullISR  bool
		want     []Reason
		waiting  bool
	}{
		{[]Segment{foreign}, false, nil, true},
		{[]Segment{again, foreign}, false, []Reason{Replaced}, true},
		{[]Segment{again, foreign}, true, []Reason{Replaced, UncleanElection, Replaced}, false}, // The last is the marker.
	} {
		leader := Leader{Epoch: 2, History: h, FullISR: c.fullISR, UncleanEpoch: 2, KeepSince: 1}
		got := Catalog{Segments: c.complete, Aside: []AsideMarker{{Segment: foreign}}}.Sweep(leader, []Segment{own})
		if !slices.EqualFunc(got.Deletions, c.want, func(d Deletion, r Reason) bool { return d.Reason == r }) || got.Waiting != c.waiting {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestSupersedes(t *testing.T) {
	h := testLog{0, 0, 0, 2, 2}.history(1)
	for name, c := range map[string]struct {
		Catalog
		want bool
	}{
		"nothing":                     {Catalog{}, false},
		"the same records":            {Catalog{Segments: []Segment{{End: 5, LastEpoch: 2, Writer: 3}}}, false},
		"deleted records":             {Catalog{Segments: []Segment{{End: 1, Writer: 3}}}, false},
		"more records":                {Catalog{Segments: []Segment{{End: 6, LastEpoch: 2, Writer: 2}}}, true},
		"a shorter, later lineage":    {Catalog{Segments: []Segment{{End: 4, LastEpoch: 3, Writer: 3}}}, true},
		"a dropped lineage":           {Catalog{Segments: []Segment{{End: 9, LastEpoch: 1, Writer: 1}}}, false},
		"old records committed later": {Catalog{Segments: []Segment{{End: 9, LastEpoch: 1, Writer: 3}}}, true},
		"more records, all deleted":   {Catalog{Starts: []StartMarker{{9, 2}}}, true},
	} {
		if got := c.Supersedes(h); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestReadsPreferIntactSegments(t *testing.T) {
	damaged, replacement := Segment{End: 9}, Segment{Base: 4, End: 6}
	c := Catalog{Segments: []Segment{damaged, replacement}, Damaged: map[Segment]model.Offset{damaged: 2}}
	h := make(testLog, 9).history(0)
	if got, want := c.Chain(h), (Chain{{damaged, 0, 2}, {replacement, 4, 6}}); !slices.Equal(got, want) {
		t.Errorf("the chain is %v, want %v", got, want)
	}
	if got, want := c.ChainForReads(h), (Chain{{damaged, 0, 4}, {replacement, 4, 6}, {damaged, 6, 9}}); !slices.Equal(got, want) {
		t.Errorf("the chain for reads is %v, want %v", got, want)
	}
}

// A leader keeps a year of hourly segments in a few hundred entries, with their size and without hiding a gap.
func TestFoldKeepsCoverageAndSize(t *testing.T) {
	const year, gap = 8760, 8700
	var c Catalog
	h := make(testLog, year).history(0)
	for o := range model.Offset(year) {
		if o != gap {
			c.Segments = append(c.Segments, Segment{Base: o, End: o + 1, Size: 10})
		}
		if o > 8600 {
			c = c.Fold(h)
		}
	}
	chain, size := c.Chain(h), int64(0)
	for _, p := range chain {
		size += p.Bytes()
	}
	if len(c.Segments) > 400 || size != 10*(year-1) || chain.CoveredFrom(0) != gap || chain.CoveredFrom(gap+1) != year {
		t.Errorf("%d segments with %d bytes cover up to offset %d", len(c.Segments), size, chain.CoveredFrom(0))
	}
}

func TestStartMarkerSparesLaterEpochs(t *testing.T) {
	h := testLog{0, 0, 0, 5, 5, 5}.history(0)
	for m, want := range map[StartMarker]model.Offset{{2, 0}: 2, {40, 4}: 3, {5, 5}: 5, {40, 6}: 40} {
		if got := (Catalog{Starts: []StartMarker{m}}).Start(h); got != want {
			t.Errorf("%+v: start %d, want %d", m, got, want)
		}
	}
}

func FuzzNames(f *testing.F) {
	f.Add(Segment{Base: 5, End: 9, LastEpoch: -1, Writer: 3, MaxTimestamp: 1e12, Size: 70, AbortedFrom: -1, Attempt: 1 << 63}.Name())
	f.Add(StartMarker{9, 3}.Name())
	f.Add(AsideMarker{Segment{End: 9}, 3, 1e12}.Name())
	f.Fuzz(func(t *testing.T, name string) {
		if s, ok := ParseSegment(name); ok && s.End < 1<<62 && (name <= NameBelow(s.End-1) || name > NameBelow(s.End)) {
			t.Errorf("%q does not sort by its end offset", name)
		}
		_, isAside := ParseAsideMarker(name)
		if _, isStart := ParseStartMarker(name); (isStart || isAside) && name <= NameBelow(1<<62) {
			t.Errorf("%q sorts below a segment", name)
		}
	})
}
