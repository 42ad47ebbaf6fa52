package rfc46

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// These tests state the rules on which records depend, one case for each condition. The simulation reaches most of them only with
// rare seeds.

// Four epochs of ten records follow each other, and fork is another branch from the second one's first record on.
var (
	epoch1, epoch2 = Epoch{ID: epochNumber(1)}, Epoch{epochNumber(2), 10, epochNumber(1)}
	epoch3, epoch4 = Epoch{epochNumber(3), 20, epochNumber(2)}, Epoch{epochNumber(4), 30, epochNumber(3)}
	fork           = Epoch{epochNumber(5), 10, epochNumber(1)}
	partitionP     = Partition{"t", "P"}
)

func epochNumber(order EpochID) EpochID { return producerEpochBit | order<<32 | 1 }

func same[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Error(diff)
	}
}

// sequencesOf returns the sequence numbers in the messages of one kind.
func sequencesOf(kind Kind, sends []Send) (all []uint64) {
	for _, s := range sends {
		if s.Kind == kind {
			all = append(all, s.Sequence)
		}
	}
	return all
}

func TestUnknownEpochMatchesAndContradictsNone(t *testing.T) {
	f := func(a, b EpochID, is, contradicts bool) {
		t.Helper()
		same(t, []bool{a.Is(b), b.Is(a), a.Contradicts(b), b.Contradicts(a)}, []bool{is, is, contradicts, contradicts})
	}
	f(0, 0, false, false)
	f(0, 7, false, false)
	f(LeaderEpochID(1, 0), LeaderEpochID(1, 7), true, false)
	f(LeaderEpochID(1, 0), LeaderEpochID(2, 7), false, true)
	same(t, EpochID(0).isLeaderEpoch(), false)
	same(t, ParseEpoch(epoch2.Append(nil), 10), epoch2)
	same(t, ParseEpoch(epoch2.Append(nil), 9), Epoch{})
}

func TestOnlyAWellFormedAddressIsABranch(t *testing.T) {
	for address, first := range map[string]uint64{"P~5~a": 5, "P~x~a": 0, "P~9223372036854775807~a": 0} {
		p := Partition{"t", address}
		_, got := p.Origin()
		_, isRetired := ParseEntry("t", RetiredEntry(p))
		_, isPlainRetired := ParseEntry("t", address)
		same(t, []any{got, p.Root() == p, isRetired, isPlainRetired}, []any{first, first == 0, first > 0, false})
	}
	topic := [16]byte{1}
	own := PublishedAddress(topic, 3)
	same(t, []bool{IsPublishedBy(own, topic), IsPublishedBy(own+"0", topic), IsPublishedBy(own, [16]byte{2})}, []bool{true, false, false})
	same(t, sourceOfBranch(Partition{"t", "AB"}) == nil && sourceOfBranch(partitionP.Branch(1, "kafka")) == nil, true)
}

func TestRangesAreSets(t *testing.T) {
	const size = 6
	of := func(bits int) (s Ranges) {
		for i := range uint64(size) {
			if bits>>i&1 == 0 {
				continue
			}
			if len(s) == 0 || s[len(s)-1].To < i {
				s = append(s, Range{From: i})
			}
			s[len(s)-1].To = i + 1
		}
		return s
	}
	for a := range 1 << size {
		for b := range 1 << size {
			if s, u := of(a), of(b); !slices.Equal(s.Union(u), of(a|b)) || !slices.Equal(s.Without(u), of(a&^b)) || !slices.Equal(s.Within(u), of(a&b)) {
				t.Fatalf("%v and %v", s, u)
			}
		}
	}
}

func TestHeadWithTooManyGapsClaimsFewerRecords(t *testing.T) {
	h := Holding{End: 3 * maxGaps}
	for i := range uint64(maxGaps + 1) {
		h.Gaps = append(h.Gaps, Range{2*i + 1, 2*i + 2})
	}
	gaps := h.detail("A", nil).Gaps
	same(t, []any{len(gaps), h.Gaps.Without(gaps).Count(), h.next(0), h.next(1)}, []any{maxGaps, uint64(0), uint64(0), uint64(2)})
}

func TestMalformedFieldsAreRejected(t *testing.T) {
	encode := func(d Detail) []byte { return Append(nil, withDetail(record(DirectHead, "C", "P", "t", 9), d)) }
	whole := encode(Detail{Store: "A", Gaps: Span(2, 3)})
	for name, frame := range map[string][]byte{
		"truncated":          whole[:len(whole)-1],
		"start past the end": encode(Detail{Start: 11}),
		"gap before start":   encode(Detail{Start: 5, Gaps: Span(2, 3)}),
		"too many epochs":    append(encode(Detail{History: History{{}}}), make([]byte, 10*maxStretches)...),
	} {
		if new(Message).Parse(frame) == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if new(History).UnmarshalText([]byte("2.AAAA")) == nil || new(Gaps).UnmarshalText([]byte("AAAA")) == nil {
		t.Error("a truncated position is accepted")
	}
}

func TestEachPartOfAnExtensionTravelsAlone(t *testing.T) {
	for _, m := range []*Message{
		{Kind: Head, Age: 5},
		{Kind: Head, Epoch: epoch1},
		{Kind: Head, Epoch: epoch1, Detail: &Detail{Store: "A"}},
		{Kind: Head, Detail: &Detail{Members: Members{{ID: "A"}}}},
		{Kind: HeadsEnd, Detail: &Detail{PercentFull: 75}},
	} {
		m.Address = []byte("P")
		var got Message
		err := got.Parse(Append(nil, m))
		same(t, []any{&got, err}, []any{m, nil})
	}
}

func TestHistoryNotesWhatANodeHasHad(t *testing.T) {
	first := func() History { return History{}.Extend(epoch1, 10) }
	same(t, History{}.OrBefore(0), nil)
	same(t, History{}.Add(Epoch{}, 3), nil)
	same(t, first().Extend(epoch1, 12), History{{epoch1.ID, 0, 12, true}})
	same(t, first().Extend(epoch1, 12).Extend(epoch2, 11), History{{epoch1.ID, 0, 12, true}, {epoch2.ID, 10, 11, true}})
	same(t, first().Extend(epoch3, 21), History{{epoch1.ID, 0, 10, true}, {epoch3.ID, 20, 21, true}})
	same(t, History{}.Extend(epoch2, 11), History{{epoch1.ID, 9, 10, false}, {epoch2.ID, 10, 11, true}})
	same(t, History{}.Extend(Epoch{ID: 7, Base: 5}, 6), History{{7, 5, 6, true}})
	mixed := first().Add(Epoch{}, 12)
	same(t, mixed, History{{0, 12, 13, false}, {epoch1.ID, 0, 10, true}})
	same(t, []bool{mixed.Has(Tip{fork, 11}), mixed.Has(Tip{fork, 12}), first().Has(Tip{fork, 5})}, []bool{false, true, false})
	later := History{{epoch2.ID, 10, 20, true}}
	same(t, []EpochID{later.IDAt(9), later.IDAt(10), later.IDAt(20)}, []EpochID{0, epoch2.ID, 0})
}

func TestOnlyProofMakesARecordMissed(t *testing.T) {
	f := func(h History, tip Tip, next uint64, want bool) {
		t.Helper()
		same(t, h.hasMissed(tip, next), want)
	}
	toSecond := History{{epoch1.ID, 0, 10, false}, {epoch2.ID, 10, 20, true}}
	f(toSecond, Tip{epoch3, 25}, 20, false)
	f(toSecond, Tip{epoch4, 35}, 20, false)
	f(toSecond, Tip{fork, 12}, 20, true)
	f(toSecond, Tip{Epoch{ID: epochNumber(9), Base: 20}, 25}, 20, false)
	f(toSecond, Tip{Epoch{ID: epochNumber(9), Base: 20}, 25}, 30, false)
	f(History{{fork.ID, 10, 20, true}, {epoch3.ID, 20, 25, true}}, Tip{epoch3, 24}, 25, false)
}

func TestSkipLeavesTheGapsOfEachEpoch(t *testing.T) {
	f := func(h History, from, to uint64, e Epoch, want ...Gap) {
		t.Helper()
		same(t, h.gapsOf(Range{from, to}, e, false), want)
	}
	gap := func(e Epoch, from, to uint64) Gap { return Gap{Range: Range{from, to}, Epoch: e.ID} }
	open := func(e Epoch, from, to uint64) Gap { return Gap{Range: Range{from, to}, Epoch: e.ID, IsOpen: true} }
	had := History{{epoch1.ID, 0, 5, true}}
	f(had, 5, 8, Epoch{}, gap(Epoch{}, 5, 8))
	f(had, 5, 12, epoch2, gap(epoch1, 5, 10), gap(epoch2, 10, 12))
	f(had, 5, 20, epoch3, open(epoch2, 5, 20))
	f(had, 5, 12, Epoch{ID: epoch2.ID, Base: 10}, gap(Epoch{}, 5, 10), gap(epoch2, 10, 12))
	f(had, 5, 8, Epoch{ID: fork.ID}, gap(Epoch{ID: fork.ID}, 0, 8))
	f(History{{epoch3.ID, 20, 22, true}}, 22, 25, epoch3, gap(epoch3, 22, 25))
	f(History{{fork.ID, 10, 22, true}}, 22, 25, epoch3, open(epoch2, 19, 20), gap(epoch3, 20, 25))
	f(History{{To: 22}}, 22, 25, epoch3, gap(epoch3, 22, 25))
	f(History{{To: 22}}, 15, 20, epoch3, open(epoch2, 15, 20))
}

func TestRecordFillsOnlyAGapOfItsEpoch(t *testing.T) {
	all := Gaps{{Range: Range{5, 8}, Epoch: epoch1.ID, IsOpen: true}, {Range: Range{12, 14}, Epoch: epoch2.ID}}
	same(t, all.Without(fork.ID, Range{12, 13}), all)
	same(t, all.Without(0, Range{9, 10}), all)
	same(t, all.Without(0, Range{5, 6}), Gaps{{Range: Range{6, 8}}, all[1]})
	same(t, all.Limit(3), all)
	f := func(a, b, want Gap) {
		t.Helper()
		a.Range, b.Range, want.Range = Range{1, 2}, Range{4, 5}, Range{1, 5}
		same(t, Gaps{a, b}.Limit(1), Gaps{want})
	}
	f(Gap{Epoch: 7, MayBeOld: true}, Gap{Epoch: 7}, Gap{Epoch: 7})
	f(Gap{Epoch: 7}, Gap{Epoch: 8, MayBeOld: true}, Gap{})
	f(Gap{Epoch: 7, IsOpen: true}, Gap{Epoch: 7}, Gap{})
}

func TestExpiredRecordsBeforeARunAreNoGap(t *testing.T) {
	f := func(r Run, last Epoch, want Ranges) {
		t.Helper()
		same(t, r.GapAfter(15, last.ID), want)
	}
	f(Run{First: 15, Epoch: fork}, epoch2, nil)
	f(Run{First: 18, Epoch: epoch2}, epoch2, Span(15, 18))
	f(Run{First: 18, Epoch: fork}, epoch2, Span(10, 18))
	f(Run{First: 18, Epoch: epoch2, FollowsExpired: true, Deleted: epoch2.ID}, epoch2, nil)
	f(Run{First: 18, Epoch: epoch2, FollowsExpired: true, Deleted: fork.ID}, epoch2, Span(15, 18))
}

func TestBridgeCountsOnlyItsOwnBranchAsDeleted(t *testing.T) {
	f := func(isBridge bool, stores int, p writerPartition, e Epoch, want bool) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{Address: "A", AppendsOnly: isBridge, Members: Members{{ID: "B", Location: "b"}}[:stores]})
		same(t, w.followsDeleted(&p, 15, e), want)
	}
	f(true, 0, writerPartition{released: 15}, epoch2, true)
	f(true, 0, writerPartition{released: 14}, epoch2, false)
	f(true, 1, writerPartition{released: 15}, epoch2, false)
	f(false, 0, writerPartition{released: 15}, epoch2, false)
	f(true, 1, writerPartition{expired: 18, deleted: fork.ID}, epoch2, false)
	f(true, 1, writerPartition{expired: 18, deleted: fork.ID}, Epoch{}, true)
	f(true, 1, writerPartition{expired: 18, deleted: epoch2.ID}, epoch2, true)
	f(true, 1, writerPartition{expired: 18, cursor: cursor{skip: skip{deleted: epoch2.ID}}}, epoch2, true)
	f(true, 1, writerPartition{expired: 14, deleted: epoch2.ID}, epoch2, false)
}

// The producer has the records 10 to 14. It has restarted a minute ago, at 12.
func restartedProducer() *Producer {
	return NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", Resume: &ProducerState{
		First: 10, Contents: make([][]byte, 5), Restarts: []Mark{{12, after(-time.Minute)}}, Epochs: []Epoch{epoch1, epoch2},
	}})
}

func TestProducerReleasesNoRecordThatAStoreHadBefore(t *testing.T) {
	acked := func(last uint64, d Detail) *Message {
		d.Store = "A"
		return withDetail(ack("P", "t", last), d)
	}
	older := func(restart, end uint64, age time.Duration) *Message {
		m := aged(withDetail(record(Position, "P", "P", "t", end), Detail{Store: "A"}), age)
		m.First = restart
		return m
	}
	all := acked(14, Detail{})
	for name, c := range map[string]struct {
		messages     []*Message
		first        uint64
		seeks        int
		isRolledBack bool
	}{
		"before the restart":       {[]*Message{acked(10, Detail{})}, 11, 0, false},
		"past the restart":         {[]*Message{all}, 12, 1, false},
		"no older record":          {[]*Message{all, older(12, 12, time.Hour)}, 15, 1, false},
		"an older record":          {[]*Message{all, older(12, 13, time.Hour), older(12, 12, time.Hour)}, 12, 1, true},
		"a delayed request":        {[]*Message{all, older(12, 13, time.Second)}, 12, 1, false},
		"about another restart":    {[]*Message{all, older(11, 11, time.Hour)}, 12, 1, false},
		"a response without cause": {[]*Message{older(12, 13, time.Hour), acked(10, Detail{}), older(0, 13, time.Hour)}, 11, 0, false},
		"past the end":             {[]*Message{acked(15, Detail{})}, 10, 0, true},
		"the own branch":           {[]*Message{acked(10, Detail{Tips: []Tip{{epoch2, 10}}})}, 11, 0, false},
		"another branch":           {[]*Message{acked(10, Detail{Tips: []Tip{{fork, 10}}})}, 10, 0, true},
		"another that ends before": {[]*Message{acked(8, Detail{Tips: []Tip{{Epoch{ID: fork.ID}, 8}}})}, 10, 0, false},
		"another that is deleted":  {[]*Message{acked(11, Detail{Start: 12, Deleted: fork.ID})}, 10, 0, true},
		"one deleted earlier":      {[]*Message{acked(10, Detail{Start: 5, Deleted: fork.ID})}, 11, 0, false},
	} {
		p := restartedProducer()
		for _, m := range c.messages {
			p.Handle(startTime, m, "W")
		}
		if seeks := len(sequencesOf(Seek, p.Drain())); p.First() != c.first || seeks != c.seeks || (p.Abandoned() != nil) != c.isRolledBack {
			t.Errorf("%s: it keeps from %d, after %d SEEKs: %v", name, p.First(), seeks, p.Abandoned())
		}
	}
}

func TestDoubtEndsWithTheNextRecordThatAnyStoreHas(t *testing.T) {
	epochOf := func(store string, e Epoch, sequence uint64) *Message {
		return withDetail(record(EpochOf, "C", "P", "t", 39), Detail{Store: store, Tips: []Tip{{e, sequence}}})
	}
	end := func(store string, asked uint64) *Message {
		return withDetail(record(End, "C", "P", "t", asked), Detail{Store: store})
	}
	head := func(store string, gaps Ranges) *Message {
		return withDetail(record(DirectHead, "C", "P", "t", 39), Detail{Store: store, Gaps: gaps})
	}
	afterGap := []*Message{end("A", 16), head("B", Span(16, 25))}
	for name, c := range map[string]struct {
		answers []*Message
		state   doubtState
		asked   uint64
	}{
		"continued":                 {[]*Message{epochOf("A", epoch2, 16), epochOf("B", fork, 16)}, doubtClosed, 16},
		"continued by an unknown":   {[]*Message{epochOf("A", Epoch{ID: 7, Base: 16}, 16)}, doubtClosed, 16},
		"another branch":            {[]*Message{epochOf("A", fork, 16)}, doubtConfirmed, 16},
		"not from a store":          {[]*Message{epochOf("", fork, 16)}, doubtOpen, 16},
		"one store lacks it":        {[]*Message{end("A", 16), end("B", 17), head("B", nil), record(End, "C", "P", "t", 16)}, doubtOpen, 16},
		"all lack it":               {[]*Message{end("A", 16), end("B", 16)}, doubtConfirmed, 16},
		"a later record":            {afterGap, doubtOpen, 25},
		"one that continues it":     {append(afterGap, epochOf("B", epoch2, 25)), doubtClosed, 25},
		"one that says nothing":     {append(afterGap, epochOf("B", epoch3, 25)), doubtConfirmed, 25},
		"a head that ends just so":  {[]*Message{end("A", 16), withDetail(record(DirectHead, "C", "P", "t", 16), Detail{Store: "B"})}, doubtOpen, 16},
		"an END about other things": {[]*Message{end("A", 16), withDetail(record(End, "C", "P", "t", 30), Detail{Store: "B", Start: 20})}, doubtOpen, 16},
	} {
		f, at := fetcher{members: Members{{ID: "A"}, {ID: "B"}}}, newCursor(partitionP)
		var all doubts
		f.raiseDoubt(&at, &all, Tip{epoch2, 15})
		f.raiseDoubt(&at, &all, Tip{epoch2, 15})
		for _, m := range c.answers {
			f.noteAnswer(&at, all, m)
		}
		if len(all) != 1 || all[0].state != c.state || all[0].asked != c.asked {
			t.Errorf("%s: %+v", name, all)
		}
	}
}

func TestBridgeAsksOnlyForRecordsThatItMayLack(t *testing.T) {
	had := History{{epoch1.ID, 0, 10, false}, {epoch3.ID, 20, 30, true}}
	f := func(first uint64, h History, d Detail, want Kind) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{
			Address: "W", Store: "cluster", AppendsOnly: true, Log: lineage{Range{first, 30}, []Epoch{epoch1, epoch2, epoch3}}, History: func(Partition) History { return h },
		})
		w.Stored(startTime, partitionP, Holding{End: 30, Gaps: Span(2, 3)})
		w.Handle(startTime, withDetail(record(DirectHead, "W", "P", "t", d.Tips[0].Last), d), nil, "R")
		var got Kind
		for _, s := range w.Drain().Sends {
			if s.Kind == GetBranch || s.Kind == GetEpoch && s.Sequence == d.Tips[0].Last+1 {
				got = s.Kind
			}
		}
		same(t, got, want)
	}
	offer := func(store string, start uint64, e Epoch, last uint64) Detail {
		return Detail{Store: store, Start: start, Tips: []Tip{{e, last}}}
	}
	f(25, had, offer("A", 5, epoch2, 15), GetEpoch)
	f(25, had, offer("cluster", 0, epoch2, 15), 0)
	f(25, nil, offer("A", 5, epoch2, 15), 0)
	f(25, had, offer("A", 5, epoch1, 8), 0)
	f(25, had, offer("A", 0, epoch1, 8), GetBranch)
	f(25, had, offer("A", 5, epoch4, 35), 0)
	f(25, had, offer("A", 5, Epoch{ID: LeaderEpochID(1, 1)}, 15), 0)
	f(20, had, offer("A", 5, epoch2, 19), 0)
	f(15, had, offer("A", 5, epoch2, 15), 0)
	f(15, had, offer("A", 5, fork, 15), GetEpoch)
	f(14, had, offer("A", 5, fork, 15), 0) // The store sees the bridge's record, and gives up its shorter branch.
}

// A store's reader can offer the records before its writer has subscribed to the request for them.
func TestBridgeRepeatsItsRequestForAStoreThatSubscribesLate(t *testing.T) {
	had := History{{epoch1.ID, 0, 10, false}, {epoch2.ID, 10, 20, true}}
	w := NewWriter(startTime, WriterOptions{
		Address: "W", Store: "cluster", AppendsOnly: true, Log: lineage{Range{20, 20}, []Epoch{epoch1, epoch2}}, History: func(Partition) History { return had },
	})
	w.Stored(startTime, partitionP, Holding{Start: 20, End: 20})
	requestsAfterOffer := func() int {
		w.Handle(startTime, withDetail(record(DirectHead, "W", "P", "t", 19), Detail{Store: "A", Tips: []Tip{{fork, 19}}}), nil, "R")
		w.Handle(startTime, withDetail(record(End, "W", "P", "t", 20), Detail{Store: "A"}), nil, "R")
		return len(slices.DeleteFunc(w.Drain().Sends, func(s Send) bool { return s.Kind != GetBranch }))
	}
	same(t, requestsAfterOffer(), 1)
	same(t, requestsAfterOffer(), 0)
	w.Subscribed(startTime, []byte{byte(GetBranch)})
	same(t, requestsAfterOffer(), 1)
}

func TestStoreCopiesABridgesGapOnce(t *testing.T) {
	log := lineage{Range{0, 30}, []Epoch{epoch1, epoch2, epoch3}}
	name, whole := epoch2.ID.BranchName(), epoch2.ID.BranchName()+wholeCopySuffix("cluster")
	f := func(isBridge bool, d Detail, has Partition, h Holding, want ...Range) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{Address: "A", Log: log, AppendsOnly: isBridge})
		w.Stored(startTime, partitionP, log.Holding(partitionP))
		w.Stored(startTime, has, h)
		for range 2 {
			w.Handle(startTime, withDetail(record(GetBranch, "", "P", "t", 29), d), nil, "B")
			w.Handle(startTime, withDetail(record(GetBranch, "", "unknown", "t", 29), d), nil, "B")
			w.Handle(startTime, record(GetBranch, "", "P", "t", 29), nil, "B")
		}
		var got []Range
		for _, s := range w.Drain().Splits {
			got = append(got, s.Range)
		}
		same(t, got, want)
	}
	gap, other := Detail{Store: "cluster", Gaps: Span(12, 15)}, Partition{"t", "Q"}
	f(false, gap, other, Holding{}, Range{12, 15})
	f(true, gap, other, Holding{})
	f(false, Detail{Store: "A", Gaps: gap.Gaps}, other, Holding{})
	f(false, Detail{Store: "cluster", Gaps: Ranges{{2, 3}, {12, 15}}}, other, Holding{}, Range{2, 3}, Range{12, 15})
	f(false, gap, partitionP.Branch(12, name), Holding{End: 15})
	f(false, gap, partitionP.Branch(12, whole), Holding{End: 15})
	f(false, gap, partitionP.Branch(12, name), Holding{End: 14}, Range{12, 15})
	f(false, gap, partitionP.Branch(12, name), Holding{End: 15, Gaps: Span(13, 14)}, Range{12, 15})
	f(false, gap, other.Branch(12, name), Holding{End: 15}, Range{12, 15})
	gap.History = History{{epoch1.ID, 0, 10, false}, {fork.ID, 10, 12, true}}
	f(false, gap, other, Holding{}, Range{10, 15})
}

func TestWhichBranchTakesPrecedence(t *testing.T) {
	f := func(kind Kind, d Detail, tip Tip, want bool) {
		t.Helper()
		w, p := NewWriter(startTime, WriterOptions{Address: "B"}), &writerPartition{yieldsTo: "C", asked: Mark{Sequence: 12}}
		same(t, w.yields(p, Range{0, 20}, Range{0, tip.Last + 1}, tip, &Message{Kind: kind, Detail: &d}), want)
	}
	published := Epoch{ID: LeaderEpochID(1, 1)}
	f(DirectHead, Detail{Store: "A"}, Tip{published, 25}, false)
	f(DirectHead, Detail{Store: "A", IsPublisher: true}, Tip{published, 5}, true)
	f(DirectHead, Detail{Store: "A"}, Tip{fork, 19}, false)
	f(DirectHead, Detail{Store: "C"}, Tip{fork, 19}, true)
	f(DirectHead, Detail{Store: "C", HasBranch: true}, Tip{fork, 19}, false)
	f(DirectHead, Detail{Store: "C"}, Tip{fork, 12}, false)
	f(EpochOf, Detail{Store: "C"}, Tip{fork, 12}, true)
	f(EpochOf, Detail{Store: "C"}, Tip{fork, 13}, false)
	f(EpochOf, Detail{Store: "A"}, Tip{fork, 12}, false)
}

func TestWriterDoesNotTakeBackTheBranchThatItHasGivenUp(t *testing.T) {
	log := lineage{Range{0, 15}, []Epoch{epoch1, epoch2}}
	f := func(of Partition, isDone bool, at time.Duration, e Epoch, splits, takes int) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{Address: "A", Log: log})
		w.Stored(startTime, of, log.Holding(of))
		for range 2 {
			w.Handle(startTime, withDetail(record(DirectHead, "A", of.Address, "t", 19), Detail{Store: "B", Tips: []Tip{{fork, 19}}}), nil, "R")
		}
		same(t, len(w.Drain().Splits), splits)
		next := uint64(15)
		if isDone {
			next = 10
			w.Stored(startTime, of, Holding{End: 10, Tips: []Tip{{epoch1, 9}}})
			w.AppendFailed(startTime, of)
		}
		w.Handle(after(at), inEpoch(record(DirectRecord, "A", of.Address, "t", next), e), nil, "R")
		same(t, len(w.Drain().Runs), takes)
	}
	f(partitionP, false, 0, epoch2, 1, 0)
	f(partitionP, true, 0, epoch2, 1, 0)
	f(partitionP, true, 0, fork, 1, 1)
	f(partitionP, true, time.Minute, epoch2, 1, 1)
	f(partitionP, true, 0, Epoch{fork.ID, 10, epochNumber(9)}, 1, 0)
	f(Partition{"t", strings.Repeat("P", maxName)}, false, 0, epoch2, 0, 1) // No branch of it would have a valid address.
}

func TestRunHasOneEpoch(t *testing.T) {
	w := NewWriter(startTime, WriterOptions{Address: "A"})
	w.Stored(startTime, partitionP, Holding{End: 9})
	for i, e := range []Epoch{epoch1, epoch2, epoch2, fork} {
		w.Handle(startTime, inEpoch(record(Record, "t", "P", "t", 9+uint64(i)), e), nil, "P")
	}
	same(t, w.Drain().Runs, []Run{
		{Partition: partitionP, First: 9, Epoch: epoch1, Contents: make([][]byte, 1)}, {Partition: partitionP, First: 10, Epoch: epoch2, Contents: make([][]byte, 2)},
	})
}

func TestStoreForgetsOnlyAPartitionWithoutRecords(t *testing.T) {
	f := func(retention time.Duration, h Holding, isAppending, want bool) {
		t.Helper()
		w := NewWriter(startTime, WriterOptions{Address: "A", Retention: retention})
		if w.Stored(startTime, partitionP, h); isAppending {
			w.Handle(startTime, record(Record, "t", "P", "t", h.End), nil, "P")
		}
		for i := range time.Duration(emptyRounds + 1) {
			w.Tick(after(i * time.Minute))
		}
		same(t, len(w.Drain().Forgotten) > 0, want)
	}
	f(0, Holding{Start: 5, End: 5}, false, true)
	f(0, Holding{Start: 5, End: 5}, true, false)
	f(0, Holding{End: 5, Gaps: Span(0, 5)}, false, false)
	f(time.Hour, Holding{End: 5, Gaps: Span(0, 5)}, false, true)
	f(time.Hour, Holding{End: 5}, false, false)
}

func TestSkipStandsOnlyIfItWasAboutTheNextRecordsBranch(t *testing.T) {
	f := func(awaitsStores bool, g gapWait, at time.Duration, next uint64) {
		t.Helper()
		node, c := newFetcher("C", 0, 0, 0, 0, 0), newCursor(partitionP)
		node.awaitsStores, node.members, g.end = awaitsStores, Members{{ID: "A"}, {ID: "B"}}, 15
		c.next, c.gap = 12, g
		node.pass(startTime, &c)
		node.concludeSkip(after(at), &c, epoch2)
		same(t, c.next, next)
	}
	f(true, gapWait{deleted: fork.ID}, 0, 12)
	f(true, gapWait{deleted: epoch2.ID}, 0, 15)
	f(false, gapWait{deleted: fork.ID}, 0, 15)
	f(true, gapWait{outruns: 1}, 0, 15)
	f(true, gapWait{lackedBy: []string{"A", "B"}}, 0, 15)
	f(true, gapWait{lackedBy: []string{"A", "B"}}, time.Minute, 12)
}

// resumedConsumer has come to 40, on the branch of a history.
func resumedConsumer(h History, gaps ...Gap) *Consumer {
	c := NewConsumer(ConsumerOptions{
		Address: "C", Reset: Earliest, Positions: map[Partition]uint64{partitionP: 40}, Histories: map[Partition]History{partitionP: h}, Gaps: map[Partition]Gaps{partitionP: gaps},
	})
	c.Subscribe(startTime, "t")
	return c
}

// readAll lets a consumer work with a store until they are idle, and returns the records that it delivers.
func readAll(c *Consumer, log lineage) (got Ranges) {
	r := NewReader(ReaderOptions{Address: "R", Writer: "A"})
	r.SetMembers(Members{{ID: "A"}})
	r.SetHolding(partitionP, log.Holding(partitionP))
	for out := c.Drain(); len(out.Sends)+len(out.Deliveries) > 0; out = c.Drain() {
		for _, d := range out.Deliveries {
			if last := len(got) - 1; last >= 0 && got[last].To == d.Sequence {
				got[last].To++
			} else {
				got = append(got, Range{d.Sequence, d.Sequence + 1})
			}
		}
		for i := range out.Sends {
			r.Handle(&out.Sends[i].Message)
		}
		for _, l := range r.TakeLookups() {
			r.Found(&l, Mark{Sequence: l.request.Sequence + 1}, log.EpochAt(partitionP, l.request.Sequence))
		}
		r.ServeHeads(10)
		responses := slices.Clone(r.Drain())
		for read, ok := r.Next(1); ok; read, ok = r.Next(1) {
			responses = append(responses, Send{Message: read.Message(read.First, ageFrom(time.Hour), log.EpochAt(partitionP, read.First))})
			r.Served(read, read.First+1)
		}
		for _, s := range responses {
			c.Handle(startTime, &s.Message, nil, "R")
		}
	}
	return got
}

func TestConsumerGoesBackForJustWhatItLacks(t *testing.T) {
	store := lineage{Range{0, 40}, []Epoch{epoch1, epoch2, epoch3, epoch4}}
	f := func(c *Consumer, want ...Range) {
		t.Helper()
		same(t, readAll(c, store), want)
	}
	around := func() History { return History{{epoch1.ID, 0, 5, true}, {epoch4.ID, 30, 40, true}} }
	f(resumedConsumer(around()))
	f(resumedConsumer(around(), Gap{Range: Range{32, 34}, Epoch: epoch4.ID}), Range{32, 34})
	f(resumedConsumer(around(), Gap{Range: Range{32, 34}, Epoch: fork.ID}))
	f(resumedConsumer(around(), Gap{Range: Range{6, 8}}), Range{6, 8})
	f(resumedConsumer(around(), Gap{Range: Range{12, 14}, Epoch: epoch2.ID}, Gap{Range: Range{32, 34}, Epoch: epoch4.ID}), Range{12, 14}, Range{32, 34})
	f(resumedConsumer(around(), Gap{Range: Range{29, 30}, Epoch: epoch3.ID, IsOpen: true}), Range{5, 30})

	// These consumers have had another branch.
	f(resumedConsumer(History{{epoch1.ID, 0, 10, false}, {fork.ID, 10, 40, true}}), Range{10, 40})
	f(resumedConsumer(History{{epoch1.ID, 0, 5, false}, {fork.ID, 5, 40, true}}), Range{5, 40})
	f(resumedConsumer(History{{epoch4.ID, 30, 33, false}, {fork.ID, 33, 40, true}}), Range{33, 40})
}

func TestLateRecordMustBeTheOneThatWasFetched(t *testing.T) {
	f := func(m *Message, from string, want int) {
		t.Helper()
		c := resumedConsumer(History{{epoch4.ID, 30, 40, true}}, Gap{Range: Range{32, 34}, Epoch: epoch4.ID})
		c.Handle(startTime, withDetail(record(DirectHead, "C", "P", "t", 39), Detail{Store: "A", Tips: []Tip{{epoch4, 39}}}), nil, "R")
		c.Handle(startTime, m, nil, from)
		same(t, len(c.Drain().Deliveries), want)
	}
	at := func(sequence uint64) *Message { return record(DirectRecord, "C", "P", "t", sequence) }
	f(at(32), "R", 1)
	f(at(33), "R", 0)
	f(at(32), "P", 0) // A C producer may respond with the wrong content.
	f(aged(at(32), time.Second), "P", 1)
}

func TestCopyIsLeftOutOnlyIfTheOriginalWasHad(t *testing.T) {
	f := &trackedPartition{history: History{{epoch2.ID, 10, 20, true}}, gaps: Gaps{{Range: Range{12, 13}, Epoch: epoch2.ID}}}
	f.next, f.skip.Ranges = 25, Span(22, 25)
	same(t, []bool{f.hasHad(epoch2.ID, 11), f.hasHad(epoch2.ID, 12), f.hasHad(0, 11), f.hasHad(0, 21), f.hasHad(0, 22)}, []bool{true, false, false, true, false})
	same(t, []bool{f.awaitsLate(epoch2.ID, 12), f.awaitsLate(0, 12)}, []bool{true, false})
}
