package rfc46

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// exchange lets two writers announce their stores until neither learns anything.
func exchange(t *testing.T, a, b *Writer) {
	t.Helper()
	for range 5 {
		a.Handle(startTime, new(b.Members().Announcement().Message), nil, "")
		b.Handle(startTime, new(a.Members().Announcement().Message), nil, "")
		if len(a.Drain().Sends)+len(b.Drain().Sends) == 0 {
			return
		}
	}
	t.Fatalf("%v and %v keep changing", a.Members(), b.Members())
}

func TestStoresAgreeOnMembers(t *testing.T) {
	f := func(id, location string, saved Members, want ...string) {
		t.Helper()
		a := NewWriter(startTime, WriterOptions{Address: "A", Location: "a", Members: Members{{"A", "a", 0}, {"B", "b", 0}, {"R", "", 1}}})
		other := NewWriter(startTime, WriterOptions{Address: id, Location: location, Members: saved})
		exchange(t, a, other)
		expect(t, a.Members().Absent(nil).Names(), want...)
		expect(t, other.Members().Absent(nil).Names(), want...)
	}
	f("C", "c", nil, "A at a", "B at b", "C at c")                    // A further store.
	f("C", "b", nil, "A at a", "C at b")                              // A replacement.
	f("C", "b", Members{{"B", "b", 0}}, "A at a", "C at b")           // A restored backup.
	f("B", "c", Members{{"B", "b", 0}}, "A at a", "B at c")           // A moved directory.
	f("R", "r", Members{{"R", "r", 0}}, "A at a", "B at b", "R at r") // A removed store returns.
	f("C", "a", nil, "A at a", "B at b", "C at a")                    // Two hosts have one name.
}

func TestFullListOfMembersTakesNewStores(t *testing.T) {
	s := Members{{"first", "a", 0}}
	for i := range 2 * maxStores {
		s = s.Merge(Member{ID: fmt.Sprint(i)}.Removed())
	}
	if s = s.Merge(Member{"last", "b", 0}); len(s) != maxStores {
		t.Errorf("the list has %d stores", len(s))
	}
	expect(t, s.Absent(nil).Names(), "first at a", "last at b")
}

func TestRebootedProducerContinuesOnlyIfStoresConfirm(t *testing.T) {
	f := func(minAcks int, ends map[string]uint64, want error) {
		t.Helper()
		state := &ProducerState{First: 5, Contents: make([][]byte, 2), Confirmation: Confirmation{Withheld: 5}, Members: Members{{ID: "A"}, {ID: "B"}, {ID: "C"}}}
		p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", MinAcks: minAcks, Resume: state})
		p.Handle(startTime, fetch("P", "A", "t", 5, 2), "")
		p.Serve(10)
		p.Tick(startTime)
		if sends := p.Drain(); len(sends) != 2 || sends[0].Kind != GetEnd || sends[1].Kind != Head || sends[1].Sequence != 4 {
			t.Errorf("an unconfirmed producer sends %v", showAll(sends))
		}
		for store, end := range ends {
			p.Handle(startTime, new(endOf(Partition{"t", "P"}, []byte("P"), 0, end, &Detail{Store: store}).Message), "")
		}
		if p.Tick(after(time.Minute)); !errors.Is(p.Abandoned(), want) || p.isWithholding() != (want != nil || len(ends) < minAcks) {
			t.Errorf("abandoned: %v, unconfirmed: %t", p.Abandoned(), p.isWithholding())
		}
	}
	f(1, nil, nil)
	f(2, map[string]uint64{"A": 5}, nil)
	f(1, map[string]uint64{"A": 5, "B": 3, "C": 0}, nil)
	f(2, map[string]uint64{"A": 5, "B": 5}, nil)
	f(1, map[string]uint64{"A": 5, "B": 5}, ErrUnconfirmed)
	f(1, map[string]uint64{"A": 0, "B": 0, "C": 0}, ErrUnconfirmed) // Later records may have expired too.
	f(2, map[string]uint64{"A": 5, "B": 5, "C": 6}, ErrRolledBack)
	f(2, map[string]uint64{"A": 5, "B": 5, "": 6}, ErrRolledBack) // A consumer has a later record.
}

func TestOutageCostsShortRunsOneNewPartition(t *testing.T) {
	var saved Confirmation
	run := func(stores ...string) *Producer {
		saved.Withheld = 5
		state := &ProducerState{First: 5, Contents: make([][]byte, 1), Confirmation: saved, Members: Members{{ID: "A"}, {ID: "B"}}}
		p := NewProducer(startTime, ProducerOptions{Address: "P", Topic: "t", Resume: state})
		for _, store := range stores {
			p.Handle(startTime, new(endOf(Partition{"t", "P"}, []byte("P"), 0, 5, &Detail{Store: store}).Message), "")
		}
		p.Tick(after(3 * time.Second))
		saved = p.Confirmation()
		return p
	}
	for outage := range 2 {
		if run("A").Abandoned() != nil || run("A").Abandoned() == nil || run("A").isWithholding() || run("A", "B").isWithholding() {
			t.Fatalf("outage %d ends with %+v", outage, saved)
		}
	}
}

func TestConsumerNamesAStoreThatIsDownAndPassesNothing(t *testing.T) {
	for _, hasOldStore := range []bool{false, true} {
		c := NewConsumer(ConsumerOptions{Address: "C", Reset: Earliest})
		c.Subscribe(startTime, "t")
		head, late := record(Head, "t", "P", "t", 9), record(DirectHead, "C", "P", "t", 9)
		head.Detail, late.First = &Detail{Start: 10, Members: Members{{ID: "A"}}}, 5
		for at := time.Duration(0); at < time.Minute; at += time.Second {
			if c.Handle(after(at), head, nil, "P"); hasOldStore {
				c.Handle(after(at), late, nil, "R")
			}
			c.Tick(after(at))
		}
		if e := c.Drain(); len(e.Skips) > 0 || len(e.Stalls) != 1 || e.Stalls[0].Stores[0].ID != "A" {
			t.Errorf("old store %t: skips %v, stalls %v", hasOldStore, e.Skips, e.Stalls)
		}
	}
}
