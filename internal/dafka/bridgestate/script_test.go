package bridgestate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// The epochs left and right both continue trunk.
var (
	now   = time.UnixMilli(1_800_000_000_000)
	none  = rfc46.Epoch{}
	trunk = rfc46.Epoch{ID: rfc46.ProducerEpochID(0, now, "trunk")}
	left  = rfc46.Epoch{ID: rfc46.ProducerEpochID(trunk.ID, now, "left"), Base: 10, Parent: trunk.ID}
	right = rfc46.Epoch{ID: rfc46.ProducerEpochID(trunk.ID, now, "right"), Base: 10, Parent: trunk.ID}
	names = map[rfc46.EpochID]string{0: "none", trunk.ID: "trunk", left.ID: "left", right.ID: "right"}
)

// memoryLog is a log whose records are committed at once.
type memoryLog struct {
	start, end uint64
	records    map[uint64]rfc46.Epoch
	isDeposed  bool
	damage     error
	reads      int
	onRead     func()
}

func (l *memoryLog) Bounds() (start, end uint64) { return l.start, l.end }

func (l *memoryLog) Committed() (uint64, bool) { return l.end, !l.isDeposed }

func (l *memoryLog) EpochAt(sequence uint64) (rfc46.Epoch, error) {
	if meanwhile := l.onRead; meanwhile != nil {
		l.onRead = nil
		defer meanwhile()
	}
	if l.reads++; l.damage != nil || sequence < l.start {
		return none, l.damage
	}
	return l.records[sequence], nil
}

func (l *memoryLog) Next(sequence uint64) uint64 {
	l.reads++
	for next := sequence; next < l.end; next++ {
		if _, ok := l.records[next]; ok {
			return next
		}
	}
	return sequence
}

func (l *memoryLog) append(r rfc46.Run) {
	for sequence := r.First; sequence < r.End(); sequence++ {
		l.records[sequence], l.end = r.Epoch, sequence+1
	}
}

// lead returns a new leader of a log that has the given runs.
func lead(address string, saved metadata.DafkaHistory, runs ...rfc46.Run) (*Partition, *memoryLog) {
	l := &memoryLog{records: map[uint64]rfc46.Epoch{}}
	for _, r := range runs {
		l.append(r)
	}
	return NewPartition(Placement{Partition: rfc46.Partition{Subject: "t", Address: address}}, 1, l, new(atomic.Pointer[Memory]), saved), l
}

// leadTrunk returns the leader of a log with the first ten records, whose history is saved.
func leadTrunk(address string) (*Partition, *memoryLog) {
	return lead(address, metadata.DafkaHistory{Epochs: textOf(rfc46.History{}.Extend(trunk, 10))}, run(0, 10, trunk))
}

func run(from, to uint64, e rfc46.Epoch) rfc46.Run {
	return rfc46.Run{First: from, Epoch: e, Contents: make([][]byte, to-from)}
}

func show(h rfc46.History) (text string) {
	for _, s := range h {
		text += fmt.Sprintf("%s %d-%d ", names[s.Epoch], s.From, s.To)
	}
	return text
}

func expect[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// saverScript drives a saver, and lists its effects.
type saverScript struct {
	*testing.T
	*Saver
	now    time.Time
	others []*Partition
}

func newSaverScript(t *testing.T, others ...*Partition) *saverScript {
	return &saverScript{t, NewSaver(), now, others}
}

func (s *saverScript) turn(work Work, response *Response, want ...string) {
	s.Helper()
	var got []string
	plan := s.Plan(s.now, &work, response)
	for _, a := range plan.Appends {
		a.Part.Log.(*memoryLog).append(a.Run)
		got = append(got, fmt.Sprintf("append %s %d-%d", a.Part.Address, a.First, a.End()))
	}
	for _, p := range plan.Dropped {
		got = append(got, "drop "+p.Address)
	}
	for _, c := range s.Request(s.now, s.others) {
		var h rfc46.History
		if err := h.UnmarshalText([]byte(c.History.Epochs)); err != nil {
			s.Fatal(err)
		}
		got = append(got, fmt.Sprintf("save %s%v", show(h), parseGaps(c.History.Gaps)))
	}
	expect(s.T, got, want)
}

func workOf(p *Partition, runs ...rfc46.Run) (w Work) {
	for _, r := range runs {
		w.Appends = append(w.Appends, Append{p, r})
	}
	return w
}

func saved() *Response { return &Response{Saved: []bool{true}} }

func TestRunsWaitOnlyForANewEpochOrGap(t *testing.T) {
	p, _ := leadTrunk("A")
	other, _ := leadTrunk("B")
	s := newSaverScript(t, p, other)
	s.turn(workOf(p, run(5, 10, none)), nil, "append A 5-10") // The log has these, so their epoch does not matter.
	p, _ = leadTrunk("A")
	s.turn(workOf(p, run(10, 12, left)), nil, "save trunk 0-10 left 10-12 []")
	s.turn(workOf(p, run(12, 13, left), run(13, 14, left)), nil)
	s.turn(workOf(other, run(10, 11, trunk), run(11, 12, trunk)), nil, "append B 10-11", "append B 11-12")
	s.turn(workOf(p, run(14, 15, left), run(17, 18, left)), saved(),
		"append A 10-12", "append A 12-13", "append A 13-14", "append A 14-15", "save trunk 0-10 left 10-18 [{15 17}]")
	s.turn(workOf(p, run(20, 21, left)), nil)
	s.turn(Work{}, saved(), "append A 17-18", "save trunk 0-10 left 10-21 [{15 17} {18 20}]")
	s.turn(Work{}, saved(), "append A 20-21")
	expect(t, s.heldBytes, 0)
}

func TestHeldRunsThatTheLogHasChangeNoHistory(t *testing.T) {
	p, _ := leadTrunk("A")
	newSaverScript(t).turn(workOf(p, run(10, 12, left), run(4, 5, none), run(12, 13, left)), nil, "save trunk 0-10 left 10-13 []")
}

func TestFailedRequestDropsItsRunsAndIsRepaired(t *testing.T) {
	for _, failure := range []*Response{{}, {Saved: []bool{false}}} {
		p, _ := leadTrunk("A")
		s := newSaverScript(t, p)
		s.turn(workOf(p, run(10, 12, left)), nil, "save trunk 0-10 left 10-12 []")
		s.turn(workOf(p, run(12, 13, left)), nil)
		s.turn(workOf(p, run(13, 14, left)), failure, "drop A")
		s.now = s.now.Add(2 * saveBackoff)
		s.turn(Work{}, nil, "save trunk 0-10 []")
		s.turn(workOf(p, run(10, 11, trunk)), failure, "append A 10-11")
		s.now = s.now.Add(2 * saveBackoff)
		s.turn(workOf(p, run(11, 12, left)), nil, "save trunk 0-11 left 11-12 []")
		s.turn(Work{}, saved(), "append A 11-12")
		expect(t, s.heldBytes, 0)
	}
}

func TestHistoryIsSavedOnceTheControllerCan(t *testing.T) {
	p, _ := leadTrunk("A")
	s := newSaverScript(t, p)
	s.turn(workOf(p, run(10, 12, left)), nil, "save trunk 0-10 left 10-12 []")
	s.turn(Work{}, &Response{IsUnsupported: true}, "append A 10-12")
	s.now = s.now.Add(2 * saveBackoff)
	s.turn(Work{}, nil, "save trunk 0-10 left 10-12 []")
	s.turn(Work{}, saved())
}

func TestRemovedPartitionTakesNoHeldRun(t *testing.T) {
	p, _ := leadTrunk("A")
	other, _ := leadTrunk("B")
	s, both := newSaverScript(t), workOf(other, run(10, 11, right))
	both.Appends = append(both.Appends, Append{p, run(10, 12, left)})
	s.turn(both, nil, "save trunk 0-10 left 10-12 []", "save trunk 0-10 right 10-11 []")
	s.turn(Work{removed: []*Partition{p}}, &Response{Saved: []bool{true, true}}, "append B 10-11")
}

func TestFailedAppendDropsTheLaterRuns(t *testing.T) {
	p, _ := leadTrunk("A")
	s := NewSaver()
	s.Plan(now, new(workOf(p, run(10, 11, trunk), run(11, 12, left))), nil)
	s.AppendFailed(p)
	expect(t, s.Request(now, nil), nil)
}

func TestHeldRecordsAreLimited(t *testing.T) {
	p, _ := leadTrunk("A")
	large := rfc46.Run{First: 10, Epoch: left, Contents: [][]byte{make([]byte, maxHeldBytes)}}
	newSaverScript(t).turn(workOf(p, large, run(11, 12, left), run(12, 13, left)), nil, "drop A", "save trunk 0-10 left 10-11 []")
}

func TestGapThatWasNeverAppendedIsWithdrawn(t *testing.T) {
	p, _ := lead("A", metadata.DafkaHistory{Gaps: gapsText(rfc46.Span(10, 15))}, run(0, 10, none))
	newSaverScript(t).turn(workOf(p, run(10, 12, none)), nil, "save []")
}

func TestLowestGapsAreJoinedAtTheLimit(t *testing.T) {
	p, _ := lead("A", metadata.DafkaHistory{})
	var runs []rfc46.Run
	for i := range uint64(maxGaps + 1) {
		runs = append(runs, run(2*i+1, 2*i+2, none))
	}
	due := p.dueWith(runs)
	expect(t, due[:2], rfc46.Ranges{{To: 3}, {From: 4, To: 5}})
	expect(t, len(due), maxGaps)
}

func TestNewLeaderComparesTheHistoryWithItsLog(t *testing.T) {
	toTrunk, toLeft := rfc46.History{}.Extend(trunk, 5), rfc46.History{}.Extend(trunk, 10).Extend(left, 20)
	for want, c := range map[string]struct {
		saved   rfc46.History
		last    rfc46.Run
		deleted uint64
		damage  error
	}{
		"false":                               {saved: toLeft},
		"trunk 0-10 false":                    {saved: toLeft, last: run(0, 10, trunk)},
		"trunk 0-12 false":                    {saved: toTrunk, last: run(10, 12, left), deleted: 12},
		"trunk 0-13 false":                    {saved: toTrunk, last: run(10, 13, left), damage: errors.New("damaged")},
		"none 5-12 trunk 0-5 true":            {saved: toTrunk, last: run(10, 12, none)},
		"none 5-10 trunk 0-5 left 10-12 true": {saved: toTrunk, last: run(10, 12, left)},
		"trunk 0-10 right 10-12 true":         {saved: toLeft, last: run(10, 12, right)},
		"trunk 0-10 left 10-15 true":          {saved: toLeft, last: run(10, 15, none)},
	} {
		p, l := lead("A", metadata.DafkaHistory{Epochs: textOf(c.saved)}, c.last)
		l.start, l.damage = c.deleted, c.damage
		expect(t, p.RememberedEpoch(0), 0)
		expect(t, fmt.Sprint(show(p.History()), p.memory.Load().isUnsaved), want)
		p.CheckHistory()
		expect(t, l.reads, min(1, int(l.end)))
	}
}

func TestSlowCheckUndoesNoLaterHistory(t *testing.T) {
	p, l := leadTrunk("A")
	l.onRead = func() {
		s := newSaverScript(t)
		s.turn(workOf(p, run(10, 12, left)), nil, "save trunk 0-10 left 10-12 []")
		s.turn(Work{}, saved(), "append A 10-12")
	}
	expect(t, show(p.epochs()), "trunk 0-10 left 10-12 ")
}

func TestHoldingHasTheGapsThatTheLogLacks(t *testing.T) {
	due := rfc46.Ranges{{To: 2}, {From: 4, To: 6}, {From: 7, To: 9}}
	p, l := lead("A", metadata.DafkaHistory{Gaps: gapsText(due)}, run(2, 4, none), run(6, 12, none))
	l.start = 2
	p.FindGaps()
	p.FindGaps()
	expect(t, l.reads, 2)
	expect(t, p.Holding(), rfc46.Holding{End: 12, Gaps: due[:2]})
	l.start, p.Role, p.Limit = 3, Prefix, 14
	expect(t, p.Holding(), rfc46.Holding{Start: 3, End: 14, Gaps: rfc46.Ranges{due[1], {From: 12, To: 14}}})
	l.isDeposed = true
	expect(t, p.Holding(), rfc46.Holding{})
}

func TestUnstoredLeavesOutWhatTheLogHas(t *testing.T) {
	p, l := leadTrunk("A")
	f := func(r rfc46.Run, first, end uint64, want error) {
		t.Helper()
		if r, err := p.Unstored(r); r.First != first || r.End() != end || !errors.Is(err, want) {
			t.Errorf("%d-%d, %v; want %d-%d, %v", r.First, r.End(), err, first, end, want)
		}
	}
	f(run(10, 12, left), 10, 12, nil)
	f(run(8, 12, trunk), 10, 12, nil)
	f(run(2, 4, trunk), 4, 4, nil)
	f(run(8, 12, left), 10, 12, ErrOtherBranch)
	l.damage = errors.New("damaged")
	f(run(8, 12, trunk), 10, 12, l.damage)
	f(run(8, 12, none), 10, 12, nil)
}

func TestRetirementsMoveTheProducer(t *testing.T) {
	entries := []string{"A~25~copy", "A", "<B~30~other"}
	p, _ := lead("A", metadata.DafkaHistory{Gaps: gapsText(rfc46.Span(8, 12))}, run(0, 8, trunk), run(12, 20, left))
	retire := func(index int32, s rfc46.Split, want ...string) (r Retirement) {
		t.Helper()
		p.Index = index
		r = p.Retirement(s)
		entries, _ = r.Apply(model.TopicID{}, entries)
		var got []string
		for _, at := range Place("t", model.TopicID{}, entries) {
			if address, _, _ := strings.Cut(at.Address, "-"); at.Index != 0 && address[0] == 'A' {
				got = append(got, fmt.Sprintf("%d: %s %d-%d %s", at.Index, address, at.First, at.Limit, names[at.Parent]))
			}
		}
		expect(t, got, want)
		return r
	}
	first := retire(1, rfc46.Split{Range: rfc46.Range{From: 15}}, "1: A 0-15 none", "1: A~15~kafka 15-0 none", "3: A 15-0 left")
	h, ok := first.Inherited()
	expect(t, fmt.Sprint(show(first.History), parseGaps(h.Gaps), ok), "none 0-10 left 10-15 [{8 12}] true")
	retire(3, rfc46.Split{Range: rfc46.Range{From: 18}, Tip: rfc46.LeaderEpochID(1, 1)}, "1: A 0-15 none", "1: A~15~kafka 15-0 none", "3: A 15-18 none", "4: A 18-0 left")
	last := retire(4, rfc46.Split{Range: rfc46.Range{From: 18}, IsPartial: true}, "1: A~0~kafka 0-0 none", "4: A~0~kafka 0-0 none", "5: A 0-0 none")
	_, ok = last.Inherited()
	expect(t, ok, false)
	expect(t, []string{entries[0], entries[2]}, []string{"A~25~copy", "<B~30~other"})
	for address, want := range map[string]bool{first.RetiredBranch().Address: true, "other": false, "A~1~copy": false, "A~1~new": false} {
		expect(t, IsRetiredBranch(entries, rfc46.Partition{Subject: "t", Address: address}), want)
	}
	for _, r := range []Retirement{
		first,
		{Partition: p.Partition, Index: 5, TopicID: model.TopicID{1}},
		{Partition: p.Partition, Index: 5, From: rfc46.MaxSequence + 1},
		{Partition: rfc46.Partition{Address: "C"}, Index: -1},
		{Partition: rfc46.Partition{Address: entries[2]}, Index: 2},
	} {
		if _, isDue := r.Apply(model.TopicID{}, entries); isDue {
			t.Errorf("%+v is carried out", r)
		}
	}
}

func messageOf(kind rfc46.Kind, p *Partition, sequence uint64, e rfc46.Epoch) *rfc46.Message {
	return &rfc46.Message{Kind: kind, Topic: []byte("W"), Subject: []byte(p.Subject), Address: []byte(p.Address), Sequence: sequence, Epoch: e}
}

func TestWriterStoresOnlyItsCurrentPartitions(t *testing.T) {
	w := NewWriter(now, rfc46.WriterOptions{Address: "W"})
	old, oldLog := leadTrunk("A")
	var work Work
	takes := func(sequence uint64, e rfc46.Epoch) bool {
		w.Handle(now, messageOf(rfc46.Record, old, sequence, e), nil, "")
		w.Drain(now, &work)
		return len(work.Appends) > 0
	}
	w.Add(now, old)
	if !takes(10, none) || oldLog.reads > 0 {
		t.Errorf("a record without an epoch costs %d reads", oldLog.reads)
	}
	for _, other := range []rfc46.Partition{{Subject: "other", Address: "A"}, {Subject: "t", Address: "other"}} {
		takes(0, none)
		expect(t, w.Handle(now, messageOf(rfc46.Record, &Partition{Placement: Placement{Partition: other}}, 11, none), nil, ""), false)
	}
	for _, kind := range []rfc46.Kind{rfc46.StoreHello, rfc46.HeadsEnd, rfc46.Stores} {
		expect(t, w.Handle(now, &rfc46.Message{Kind: kind}, nil, ""), true)
	}
	oldLog.end, oldLog.isDeposed = 50, true
	w.Report(now, old)
	expect(t, takes(11, none), true)
	w.Remove(old)
	expect(t, takes(12, none), false)
	next, nextLog := leadTrunk("A")
	w.Add(now, next)
	expect(t, takes(10, trunk), true)
	oldLog.isDeposed, nextLog.reads = false, 0
	w.Report(now, old)
	w.Resume(now, old)
	if !takes(11, trunk) || work.Appends[0].Part != next || nextLog.reads > 0 {
		t.Errorf("the next partition gets %v after %d reads", work.Appends, nextLog.reads)
	}
	w.Resume(now, next)
	expect(t, takes(10, trunk), true)
}

func TestSplitRetiresOnlyThePartitionThatHasTheBranch(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		w := NewWriter(now, rfc46.WriterOptions{Address: "W"})
		p, _ := lead("A", metadata.DafkaHistory{}, run(0, 10, trunk), run(10, 20, left))
		var work Work
		w.Add(now, p)
		w.Handle(now, messageOf(rfc46.Record, p, 20, right), nil, "")
		w.Drain(now, &work)
		expect(t, len(work.Appends), 0)
		head := messageOf(rfc46.DirectHead, p, 29, none)
		head.Detail = &rfc46.Detail{Store: "other", Tips: []rfc46.Tip{{Epoch: right, Last: 29}}}
		if w.Handle(now, head, nil, ""); isReplaced {
			next, _ := leadTrunk("A")
			w.Remove(p)
			w.Add(now, next)
		}
		w.Drain(now, &work)
		expect(t, len(work.Retire) == 1 && work.Retire[0].From == 10, !isReplaced)
	}
}

func TestOnlyANewerHistoryOfTheLeaderSupersedes(t *testing.T) {
	c := HistoryChange{LeaderEpoch: 3, History: metadata.DafkaHistory{Serial: 5}}
	expect(t, c.Supersedes(3, metadata.DafkaHistory{Serial: 4}), true)
	expect(t, c.Supersedes(4, metadata.DafkaHistory{Serial: 4}), false)
	expect(t, c.Supersedes(3, c.History), false)
}

// Another cluster's leader epoch has no checksum once its first batch may have changed.
func TestEpochWithoutItsChecksumIsNoNewOne(t *testing.T) {
	p, _ := lead("A", metadata.DafkaHistory{}, run(0, 10, rfc46.Epoch{ID: rfc46.LeaderEpochID(1, 7)}))
	expect(t, p.changesHistory(10, run(10, 11, rfc46.Epoch{ID: rfc46.LeaderEpochID(1, 0)})), false)
}

func TestUnreadableHistoryCountsAsNone(t *testing.T) {
	p, l := lead("A", metadata.DafkaHistory{Epochs: textOf(rfc46.History{}.Extend(trunk, 10)) + "AAAA"}, run(0, 10, trunk))
	l.start = 10
	expect(t, show(p.History()), "")
}

func TestRetirementNamesOnlyTheEpochBeforeTheFirstRecord(t *testing.T) {
	p, _ := leadTrunk("A")
	p.CheckHistory()
	p.First = 5
	expect(t, p.RememberedEpoch(4), trunk.ID)
	p.Parent = left.ID
	expect(t, p.RememberedEpoch(4), left.ID)
	expect(t, p.RememberedEpoch(3), trunk.ID)
}

func TestWriterSeesTheRecordBeforeAnEmptyOrNewLog(t *testing.T) {
	p, l := leadTrunk("A")
	f := func(start, end uint64, last rfc46.EpochID) {
		t.Helper()
		h := stored{p.Partition: p}.Holding(p.Partition)
		if h.Start != start || h.End != end || slices.ContainsFunc(h.Tips, func(t rfc46.Tip) bool { return t.ID != last }) || (len(h.Tips) > 0) != (last != 0) {
			t.Errorf("%+v, want %d-%d", h, start, end)
		}
	}
	f(0, 10, trunk.ID)
	l.start = 4
	f(4, 10, trunk.ID)
	l.start = 10
	f(9, 10, trunk.ID)
	l.start, l.end = 0, 0
	f(0, 0, 0)
	p, _ = lead("A", metadata.DafkaHistory{}, run(10, 12, none))
	p.First = 10
	f(10, 12, 0)
	p.Parent = trunk.ID
	f(9, 12, 0)
}

func TestWhatOffersRecords(t *testing.T) {
	f := func(kind rfc46.Kind, d *rfc46.Detail, want bool) {
		t.Helper()
		expect(t, OffersRecords(&rfc46.Message{Kind: kind, Sequence: 5, Detail: d}, "cluster"), want)
	}
	f(rfc46.Record, nil, true)
	f(rfc46.End, nil, false)
	f(rfc46.Head, &rfc46.Detail{Start: 6}, true)
	f(rfc46.DirectHead, &rfc46.Detail{Store: "other", Start: 5}, true)
	f(rfc46.DirectHead, &rfc46.Detail{Store: "other", Start: 6}, false)
	f(rfc46.DirectHead, &rfc46.Detail{Store: "cluster"}, false) // Another node may be ahead or behind in the metadata.
}
