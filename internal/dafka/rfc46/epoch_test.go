package rfc46

import (
	stdcmp "cmp"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func inEpoch(m *Message, e Epoch) *Message {
	m.Epoch = e
	return m
}

// A node that knows no epochs reads the bytes before the epoch as a Detail with empty fields.
func TestRecordWithAnEpochOnTheWire(t *testing.T) {
	m := inEpoch(record(Record, "t", "P", "t", 5), Epoch{ID: 0x8000000200000003, Parent: 0x8000000100000004, Base: 5})
	m.Age = JustNow
	frame := Append(nil, m)
	if want := "4d740001" + "0150" + "0174" + "0000000000000005" + "ba01" + "002800000000" + "8000000200000003" + "8000000100000004" + "05"; hex.EncodeToString(frame) != want {
		t.Errorf("the frame is %x, want %s", frame, want)
	}
	var got Message
	if allocs := testing.AllocsPerRun(10, func() { _ = got.Parse(frame) }); allocs > 0 || !cmp.Equal(&got, m) {
		t.Errorf("%+v, with %v allocations", got, allocs)
	}
}

func TestProducerEpochsRiseWhateverTheClockSays(t *testing.T) {
	var parent EpochID
	for i, now := range []time.Time{{}, time.Unix(1_800_000_000, 0), time.Unix(1_800_000_000, 0), time.Unix(0, 0), time.Unix(1<<40, 0), {}} {
		id := ProducerEpochID(parent, now, string(rune('a'+i)))
		if parent.isAfter(id) || id.Is(parent) || id.isLeaderEpoch() || i > 0 && i < 5 && !id.isAfter(parent) {
			t.Errorf("%x follows %x", id, parent)
		}
		parent = id
	}
}

func TestHistoryOfVersion1(t *testing.T) {
	var h History
	if err := h.UnmarshalText([]byte("gAAAAQAAAAIACoAAAAMAAAAECqwC")); err != nil || !slices.Equal(h, History{{0x8000000100000002, 0, 10, false}, {0x8000000300000004, 10, 300, false}}) {
		t.Errorf("%v: %v", h, err)
	}
}

func TestFullHistoryOfVersion1CoversTheEpochsThatItHasDropped(t *testing.T) {
	var saved []byte
	for i := byte(100); i < 116; i++ {
		saved = append(saved, 0x80, 0, 0, i, 0, 0, 0, 1, i, i+1)
	}
	var h History
	err := h.UnmarshalText(base64.RawStdEncoding.AppendEncode(nil, saved))
	if unknown := (Epoch{ID: producerEpochBit | 1}); err != nil || !h.Has(Tip{unknown, 99}) || h.Has(Tip{unknown, 100}) {
		t.Errorf("%v: %v", h, err)
	}
}

// A record in doubt is repeated with those back to the previous sample.
func TestHistoryKeepsSamplesInProportionToTheirAge(t *testing.T) {
	const epochs = 20_000
	var h History
	for i := range uint64(epochs) {
		h = h.Add(Epoch{ID: LeaderEpochID(int32(i+1), 1), Base: i, Parent: LeaderEpochID(int32(i), 1)}, i)
	}
	var before uint64
	for _, s := range h {
		if s.From-before > (epochs-s.From)/4 || len(h) > maxStretches {
			t.Fatalf("none of %d stretches is between %d and %d", len(h), before, s.From)
		}
		before = s.To
	}
}

func FuzzHistory(f *testing.F) {
	var h History
	for i := range uint64(2 * maxStretches) {
		h = h.Add(Epoch{ID: LeaderEpochID(int32(i), 9), Base: 10 * i}, 10*i+9)
	}
	text, _ := h.MarshalText()
	f.Add(text)
	f.Add(text[:len(text)/2])
	f.Fuzz(func(t *testing.T, text []byte) {
		var h, again History
		if h.UnmarshalText(text) != nil {
			return
		}
		text, _ = h.MarshalText()
		if err := again.UnmarshalText(text); err != nil || !slices.Equal(h, again) || len(h) > maxStretches {
			t.Errorf("%v became %v: %v", h, again, err)
		}
	})
}

func TestConsumerFetchesWhatItHasMissed(t *testing.T) {
	lost, earlier, later := LeaderEpochID(5, 1), LeaderEpochID(2, 1), LeaderEpochID(6, 1)
	publisher := &Detail{Store: "cluster", IsPublisher: true}
	for name, c := range map[string]struct {
		kind     Kind
		sequence uint64
		epoch    Epoch
		want     []uint64 // The start of each fetch.
	}{
		"its own epoch":               {Head, 109, Epoch{ID: lost, Base: 100}, nil},
		"the next epoch":              {Head, 115, Epoch{ID: later, Base: 110, Parent: lost}, []uint64{110}},
		"a store that lags":           {Head, 50, Epoch{ID: earlier}, nil},
		"a shorter branch":            {Head, 106, Epoch{ID: later, Base: 105, Parent: lost}, []uint64{105}},
		"a branch that has caught up": {Head, 115, Epoch{ID: later, Base: 110, Parent: earlier}, []uint64{109}},
		"a branch below its history":  {Head, 50, Epoch{ID: later, Base: 40}, []uint64{40}},
		"a repeated leader epoch":     {Head, 109, Epoch{ID: LeaderEpochID(5, 2), Base: 100}, []uint64{100}},
		"a deleted first batch":       {Head, 109, Epoch{ID: LeaderEpochID(5, 0), Base: 105}, nil},
		"an old backup":               {Record, 50, Epoch{ID: earlier, Base: 40}, []uint64{40}},
	} {
		p := Partition{"t", "P"}
		consumer := NewConsumer(ConsumerOptions{Address: "C", Positions: map[Partition]uint64{p: 110}, Histories: map[Partition]History{p: {{lost, 100, 110, true}}}})
		consumer.Subscribe(startTime, "t")
		m := inEpoch(record(c.kind, "t", "P", "t", c.sequence), c.epoch)
		m.Detail = publisher
		consumer.Handle(startTime, m, nil, "R")
		var got []uint64
		for _, s := range consumer.Drain().Sends {
			if s.Kind == Fetch {
				got = append(got, s.Sequence)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: fetches from %v, want %v", name, got, c.want)
		}
	}
}

func TestConsumerGetsNewRecordsAtTheNumbersThatItHasJustSkipped(t *testing.T) {
	c := NewConsumer(ConsumerOptions{Address: "C", Reset: Earliest})
	c.Subscribe(startTime, "t")
	for at := time.Duration(0); len(c.Drain().Skips) == 0; at += time.Second {
		expired := record(DirectHead, "C", "P", "t", 19)
		expired.Detail = &Detail{Store: "A", Start: 20}
		c.Handle(after(at), expired, nil, "RA")
		c.Tick(after(at + time.Second))
	}
	head := record(DirectHead, "C", "P", "t", 4)
	head.Detail = &Detail{Store: "B", Tips: []Tip{{Epoch{ID: producerEpochBit | 1}, 4}}}
	c.Handle(after(time.Minute), head, nil, "RB")
	if sends := c.Drain().Sends; len(sends) != 1 || sends[0].Kind != Fetch || sends[0].Sequence != 0 {
		t.Errorf("the consumer sends %v", showAll(sends))
	}
}

func TestConsumerContinuesAfterMissedRecordsAtSkippedNumbers(t *testing.T) {
	p, first := Partition{"t", "P"}, LeaderEpochID(1, 1)
	branch := Epoch{ID: LeaderEpochID(2, 1), Base: 10, Parent: first}
	c := NewConsumer(ConsumerOptions{Address: "C", Positions: map[Partition]uint64{p: 10}, Histories: map[Partition]History{p: {{first, 0, 10, true}}}})
	c.Subscribe(startTime, "t")
	for at := time.Duration(0); len(c.Drain().Skips) == 0; at += time.Second {
		expired := record(DirectHead, "C", "P", "t", 11)
		expired.Detail = &Detail{Store: "A", Start: 12}
		c.Handle(after(at), expired, nil, "R")
		c.Tick(after(at + time.Second))
	}
	for _, kind := range []Kind{Record, DirectRecord} { // Record 12 makes the consumer fetch the skipped numbers again.
		for sequence := uint64(10); sequence < 14; sequence++ {
			m := inEpoch(record(kind, "C", "P", "t", sequence), branch)
			m.Detail = &Detail{Store: "A", IsPublisher: true}
			c.Handle(after(time.Minute), m, nil, "R")
		}
	}
	var got []uint64
	for _, d := range c.Drain().Deliveries {
		got = append(got, d.Sequence)
	}
	if want := []uint64{10, 11, 12, 13}; !slices.Equal(got, want) {
		t.Errorf("the consumer delivers %v, want %v", got, want)
	}
}

// A consumer fetches missed records beside new ones.
func TestFetchOfOneEpochReplacesNoOtherFetch(t *testing.T) {
	r := NewReader(ReaderOptions{Address: "R", Writer: "W"})
	r.SetHolding(Partition{"t", "P"}, Holding{End: 20})
	r.Handle(inEpoch(fetch("P", "C", "t", 5, 2), Epoch{ID: 1}))
	if r.Handle(fetch("P", "C", "t", 10, 2)); r.PendingFetches() != 2 {
		t.Errorf("%d fetches are pending", r.PendingFetches())
	}
}

// lineage is a store's log of one branch, from a sequence number on.
type lineage struct {
	Range
	epochs []Epoch
}

func (l lineage) EpochAt(_ Partition, sequence uint64) Epoch {
	for _, e := range slices.Backward(l.epochs) {
		if e.Base <= sequence && l.From <= sequence && sequence < l.To {
			return e
		}
	}
	return Epoch{}
}

func (l lineage) Holding(p Partition) Holding {
	return Holding{Start: l.From, End: l.To, Tips: []Tip{{l.EpochAt(p, l.To-1), l.To - 1}}}
}

// twoRanges is a store's log with a gap, whose ranges may be of different branches.
type twoRanges struct{ first, second lineage }

func (l twoRanges) EpochAt(p Partition, sequence uint64) Epoch {
	return stdcmp.Or(l.first.EpochAt(p, sequence), l.second.EpochAt(p, sequence))
}

func (l twoRanges) Holding(p Partition) Holding {
	return Holding{End: l.second.To, Gaps: Span(l.first.To, l.second.From), Tips: append(l.first.Holding(p).Tips, l.second.Holding(p).Tips...)}
}

func TestStoreSplitsARangeThatIsNewerThanTheNext(t *testing.T) {
	p, older, newer := Partition{"t", "P"}, Epoch{ID: producerEpochBit | 1<<32 | 1, Base: 20}, Epoch{ID: producerEpochBit | 2<<32 | 1}
	log := twoRanges{lineage{Range{0, 10}, []Epoch{newer}}, lineage{Range{20, 30}, []Epoch{older}}}
	w := NewWriter(startTime, WriterOptions{Address: "A", Log: log})
	w.Stored(startTime, p, log.Holding(p))
	w.Tick(startTime)
	if got := w.Drain().Splits; !slices.Equal(got, []Split{{p, Range{0, 10}, newer.ID, false, ""}}) {
		t.Errorf("splits %+v", got)
	}
}

func TestStoreWithTheShorterBranchSplits(t *testing.T) {
	epoch := func(order, base uint64, parent Epoch) Epoch {
		return Epoch{ID: producerEpochBit | EpochID(order)<<32 | 1, Base: base, Parent: parent.ID}
	}
	root := epoch(1, 0, Epoch{})
	a1, b1 := epoch(2, 20, root), epoch(4, 10, root)
	a2, b2 := epoch(3, 25, a1), epoch(5, 28, b1)
	a, b, p := []Epoch{root, a1, a2}, []Epoch{root, b1, b2}, Partition{"t", "P"}
	for name, c := range map[string]struct {
		own, other lineage
		want       []Split
	}{
		"the same branch":           {lineage{Range{0, 22}, a}, lineage{Range{0, 30}, a}, nil},
		"the longer branch":         {lineage{Range{0, 31}, a}, lineage{Range{0, 30}, b}, nil},
		"the shorter branch":        {lineage{Range{0, 30}, a}, lineage{Range{0, 31}, b}, []Split{{p, Range{10, 30}, a2.ID, false, ""}}},
		"a full store":              {lineage{Range{0, 22}, a}, lineage{Range{0, 31}, b}, []Split{{p, Range{10, 22}, a1.ID, false, ""}}},
		"a tie":                     {lineage{Range{0, 30}, b}, lineage{Range{0, 30}, a}, []Split{{p, Range{10, 30}, b2.ID, false, ""}}},
		"the other lacks the fork":  {lineage{Range{0, 30}, a}, lineage{Range{28, 31}, b}, []Split{{p, Range{27, 30}, a2.ID, true, ""}}},
		"no common record":          {lineage{Range{0, 15}, b}, lineage{Range{26, 30}, a}, []Split{{p, Range{10, 15}, b1.ID, false, ""}}},
		"records that have expired": {lineage{Range{0, 15}, a}, lineage{Range{26, 30}, a}, nil},
	} {
		w := NewWriter(startTime, WriterOptions{Address: "A", Log: c.own})
		w.Stored(startTime, p, c.own.Holding(p))
		w.SetFull(true) // Otherwise a fetched record would show the other branch.
		head := record(DirectHead, "A", "P", "t", c.other.To-1)
		head.Detail = new(c.other.Holding(p)).detail("B", nil)
		var got []Split
		for {
			w.Handle(startTime, head, nil, "R")
			e := w.Drain()
			got = append(got, e.Splits...)
			at := slices.IndexFunc(e.Sends, func(s Send) bool { return s.Kind == GetEpoch })
			if at < 0 {
				break
			}
			// A node of a cluster responds that has no later record.
			head.Kind, head.Sequence = EpochOf, e.Sends[at].Sequence
			head.Detail.Tips = []Tip{{c.other.EpochAt(p, head.Sequence), head.Sequence}}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// A store of another kind serves records without their epoch, and a skip leaves none either.
func TestConsumerDoesNotGoBackForRecordsThatItHasPassedWithoutAnEpoch(t *testing.T) {
	p, e := Partition{"t", "P"}, Epoch{ID: ProducerEpochID(0, startTime, "a")}
	resume := func(next uint64) *Consumer {
		c := NewConsumer(ConsumerOptions{Address: "C", Positions: map[Partition]uint64{p: next}, Histories: map[Partition]History{p: {{e.ID, 0, 10, true}}}})
		c.Subscribe(startTime, "t")
		return c
	}
	served := resume(10)
	for sequence := uint64(10); sequence < 20; sequence++ {
		served.Handle(startTime, record(DirectRecord, "C", "P", "t", sequence), nil, "R")
	}
	for name, c := range map[string]struct {
		*Consumer
		m *Message
	}{
		"a delayed record":        {served, record(Record, "t", "P", "t", 10)},
		"an idle producer's head": {resume(20), record(Head, "t", "P", "t", 19)},
	} {
		c.Drain()
		c.Handle(startTime, inEpoch(c.m, e), nil, "P")
		if got := c.Drain(); len(got.Sends)+len(got.Deliveries) > 0 {
			t.Errorf("%s causes %v and %v", name, showAll(got.Sends), got.Deliveries)
		}
	}
}

// A store's leftovers of a published topic would arrive after newer values of their keys.
func TestOnlyTheLeaderPutsAPublishedRecordInDoubt(t *testing.T) {
	p := Partition{"t", "P"}
	for _, isPublisher := range []bool{false, true} {
		c := NewConsumer(ConsumerOptions{Address: "C", Positions: map[Partition]uint64{p: 110}, Histories: map[Partition]History{p: {{LeaderEpochID(5, 1), 100, 110, true}}}})
		c.Subscribe(startTime, "t")
		head := record(DirectHead, "C", "P", "t", 4)
		head.Detail = &Detail{Store: "A", IsPublisher: isPublisher, Tips: []Tip{{Epoch{ID: LeaderEpochID(1, 1)}, 4}}}
		c.Handle(startTime, head, nil, "R")
		if asks := slices.ContainsFunc(c.Drain().Sends, func(s Send) bool { return s.Kind == GetEpoch }); asks != isPublisher {
			t.Errorf("from the publisher %t: asks %t", isPublisher, asks)
		}
	}
}

func TestStoreCopiesABranchInDoubtAcrossItsGap(t *testing.T) {
	p, e := Partition{"t", "P"}, Epoch{ID: producerEpochBit | 1}
	log := twoRanges{lineage{Range{0, 10}, []Epoch{e}}, lineage{Range{20, 30}, []Epoch{e}}}
	w := NewWriter(startTime, WriterOptions{Address: "A", Log: log})
	w.Stored(startTime, p, log.Holding(p))
	request := inEpoch(record(GetBranch, "", "P", "t", 29), e)
	request.Detail = &Detail{Store: "cluster", History: History{{e.ID, 0, 4, false}}}
	var got []Range
	for i := range time.Duration(4) {
		w.Handle(after(i*time.Minute), request, nil, "B")
		for _, s := range w.Drain().Splits {
			got = append(got, s.Range)
			w.Stored(startTime, p.Branch(s.From, s.Copy), Holding{Start: s.From, End: s.To})
			w.AppendFailed(startTime, p)
		}
	}
	if !slices.Equal(got, []Range{{20, 30}, {4, 10}}) {
		t.Errorf("copies %v", got)
	}
}

func TestRebootedProducerTakesNoAgeFromAStoreThatLags(t *testing.T) {
	p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", MinAcks: 2, Resume: &ProducerState{
		First: 10, Time: after(-time.Hour), Confirmation: Confirmation{Withheld: 10}, Members: Members{{ID: "A"}, {ID: "B"}},
	}})
	for _, c := range []struct {
		store     string
		end       uint64
		age, want Age
	}{{"A", 5, 9000, JustNow}, {"B", 10, 2000, 2000}} {
		end := endOf(Partition{"t", "P"}, []byte("P"), 0, c.end, &Detail{Store: c.store})
		end.Age = c.age
		if p.Handle(startTime, &end.Message, "R"); p.ageOf(9) != c.want {
			t.Errorf("after %+v, the age is %d", c, p.ageOf(9))
		}
	}
}

// The repair of a damaged end and the next record arrive in one turn.
func TestWriterJoinsNoTwoBranches(t *testing.T) {
	p, own := Partition{"t", "P"}, Epoch{ID: producerEpochBit | 1}
	repaired, next := inEpoch(record(DirectRecord, "A", "P", "t", 9), own), inEpoch(record(DirectRecord, "A", "P", "t", 10), Epoch{ID: producerEpochBit | 2})
	for _, records := range [][]*Message{{repaired, next}, {next, repaired}} {
		w := NewWriter(startTime, WriterOptions{Address: "A", Log: lineage{Range{0, 9}, []Epoch{own}}})
		w.Stored(startTime, p, Holding{End: 10, Gaps: Span(9, 10), Tips: []Tip{{own, 8}}})
		w.Handle(startTime, record(DirectHead, "A", "P", "t", 10), nil, "R")
		for _, m := range records {
			w.Handle(startTime, m, nil, "R")
		}
		if n, _ := w.Pending(); n != 1 {
			t.Errorf("with %d first, the writer takes %d records", records[0].Sequence, n)
		}
	}
}
