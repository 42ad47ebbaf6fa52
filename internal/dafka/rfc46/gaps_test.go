package rfc46

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func FuzzGaps(f *testing.F) {
	text, _ := Gaps{{Range: Range{0, 5}}, {Range{7, 300}, producerEpochBit | 1, true, false}, {Range{9, MaxSequence}, 5, false, true}}.MarshalText()
	f.Add(text)
	f.Add(text[:len(text)/2])
	f.Fuzz(func(t *testing.T, text []byte) {
		var all, again Gaps
		if all.UnmarshalText(text) != nil {
			return
		}
		text, _ = all.MarshalText()
		if err := again.UnmarshalText(text); err != nil || !slices.Equal(all, again) {
			t.Errorf("%v became %v: %v", all, again, err)
		}
		limited := all.Limit(2)
		for _, g := range all {
			for _, sequence := range []uint64{g.From, g.To - 1} {
				if _, ok := limited.Find(g.Epoch, Range{sequence, sequence + 1}); !ok || len(limited) > 2 {
					t.Errorf("%v is limited to %v", all, limited)
				}
			}
		}
	})
}

func TestOnlyMissingRecordsBecomeAGap(t *testing.T) {
	for _, e := range []Epoch{{}, {ID: producerEpochBit | 1}} {
		c := NewConsumer(ConsumerOptions{Address: "C", Reset: Earliest})
		c.Subscribe(startTime, "t")
		head := record(DirectHead, "C", "P", "t", 20)
		head.Detail = &Detail{Store: "A", Start: 10, Deleted: e.ID, Gaps: Span(10, 20)}
		for at := time.Duration(0); at < time.Minute; at += time.Second {
			c.Handle(after(at), head, nil, "R")
			c.Tick(after(at))
			c.Handle(after(at), inEpoch(record(DirectRecord, "C", "P", "t", 20), e), nil, "R")
		}
		if d := c.Drain().Deliveries; len(d) != 1 || d[0].Gaps == nil || !slices.Equal(*d[0].Gaps, Gaps{{Range: Range{10, 20}, Epoch: e.ID}}) {
			t.Errorf("delivers %+v, and has the gaps %v", d, c.all[0].gaps)
		}
	}
}

func TestLateRecordFromBeforeTheSubscriptionIsLeftOut(t *testing.T) {
	p := Partition{"t", "P"}
	c := NewConsumer(ConsumerOptions{Address: "C", Positions: map[Partition]uint64{p: 3}, Gaps: map[Partition]Gaps{p: {{Range: Range{0, 2}, MayBeOld: true}}}})
	c.Subscribe(startTime, "t")
	c.Handle(after(time.Minute), record(DirectHead, "C", "P", "t", 2), nil, "R")
	for i, age := range []time.Duration{time.Hour, time.Second} {
		m := record(DirectRecord, "C", "P", "t", uint64(i))
		m.Age = ageFrom(age)
		c.Handle(after(time.Minute), m, nil, "R")
	}
	if d := c.Drain().Deliveries; len(d) != 1 || d[0].Sequence != 1 {
		t.Errorf("delivers %+v", d)
	}
}

func TestProducerLeavesOnlyAGapThatStaysUnacknowledged(t *testing.T) {
	for _, c := range []struct {
		minAcks     int
		appendsOnly bool
		want        error
	}{{2, true, ErrSkipped}, {1, true, nil}, {2, false, nil}, {NoAcks, true, nil}} {
		p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", MinAcks: c.minAcks, Resume: &ProducerState{Contents: make([][]byte, 3)}})
		for at := time.Duration(0); at < time.Minute; at += time.Second {
			for _, d := range []*Detail{{Store: "A", Gaps: Span(1, 2), AppendsOnly: c.appendsOnly}, {Store: "B"}} {
				p.Handle(after(at), &Message{Kind: Ack, Topic: []byte("P"), Subject: []byte("t"), Sequence: 2, Detail: d}, d.Store)
			}
		}
		if !errors.Is(p.Abandoned(), c.want) || c.minAcks == 2 && len(p.Moved().Contents) != 2 {
			t.Errorf("%+v: %v, and releases %d", c, p.Abandoned(), p.First())
		}
	}
}

func TestDeletionIsNoAcknowledgement(t *testing.T) {
	p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", Resume: &ProducerState{Contents: make([][]byte, 3)}})
	for at := time.Duration(0); at < time.Minute; at += time.Second {
		p.Handle(after(at), &Message{Kind: Ack, Topic: []byte("P"), Subject: []byte("t"), Sequence: 2, Detail: &Detail{Store: "A", Start: 2}}, "A")
	}
	if !errors.Is(p.Abandoned(), ErrSkipped) || p.First() > 0 {
		t.Errorf("%v, and releases %d", p.Abandoned(), p.First())
	}
}

func TestUnansweredOfferDoesNotHoldUpTheNext(t *testing.T) {
	p := Partition{"t", "P"}
	c := NewConsumer(ConsumerOptions{Address: "C", Positions: map[Partition]uint64{p: 9}, Gaps: map[Partition]Gaps{p: {{Range: Range{2, 3}}, {Range: Range{5, 6}}}}})
	c.Subscribe(startTime, "t")
	c.Handle(startTime, record(DirectHead, "C", "P", "t", 8), nil, "R")
	for at := time.Duration(0); at < 5*time.Second; at += time.Second {
		c.Tick(after(at))
	}
	if sends := c.Drain().Sends; !slices.ContainsFunc(sends, func(s Send) bool { return s.Kind == Fetch && s.Sequence == 5 }) {
		t.Errorf("sends %v", sends)
	}
}
