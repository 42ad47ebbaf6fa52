package rfc46

import (
	"math"
	"testing"
	"time"
)

// cConsumer mimics the C implementation's consumer with the earliest policy, including its bugs.
type cConsumer struct {
	last     uint64             // The last sequence number delivered, or math.MaxUint64 if there is none.
	asked    map[[2]uint64]bool // The chunk and second of each fetch sent.
	received int
}

// handle processes a message and returns the FETCH that the C consumer would send, if any.
func (c *cConsumer) handle(now time.Time, m *Message) *Message {
	switch m.Kind {
	case Record, DirectRecord:
		if m.Sequence == c.last+1 {
			c.last = m.Sequence
			c.received++
			return nil
		}
		if c.last != math.MaxUint64 && m.Sequence <= c.last {
			return nil
		}
	case DirectHead, Head:
		if c.received > 0 && m.Sequence <= c.last {
			return nil
		}
	}
	first := c.last + 1
	part := first / chunkSize
	key := [2]uint64{part, uint64(now.Unix())}
	if c.asked[key] {
		return nil
	}
	c.asked[key] = true
	return fetch("P", "C", "t", first, uint32((part+1)*chunkSize-first))
}

// A C consumer gets all records of a partition whose producer is gone. With a C store it would stop after 100,001
// records, because it fetches more only after it receives a head.
func TestCConsumerCatchesUp(t *testing.T) {
	const all = 250_000
	r := NewReader(ReaderOptions{Address: "R", Writer: "W"})
	r.SetHolding(Partition{"t", "P"}, Holding{Start: 0, End: all})
	c := &cConsumer{last: math.MaxUint64, asked: map[[2]uint64]bool{}}
	r.Handle(&Message{Kind: GetHeads, Topic: []byte("t"), Address: []byte("C")})
	give := func(sends []Send) {
		for i := range sends {
			if q := c.handle(startTime, &sends[i].Message); q != nil {
				r.Handle(q)
			}
		}
	}
	r.ServeHeads(1)
	give(r.Drain())
	for read, ok := r.Next(1000); ok; read, ok = r.Next(1000) {
		for i := range uint64(read.Count) {
			m := read.Message(read.First+i, 0, Epoch{})
			if q := c.handle(startTime, &m); q != nil {
				r.Handle(q)
			}
		}
		r.Served(read, read.First+uint64(read.Count))
		give(r.Drain())
	}
	if c.received != all {
		t.Errorf("it got %d records of %d", c.received, all)
	}
}

// A C store returns one record more than requested, sends its hello twice, and sends no head after a response.
func TestQuirksOfCStoreAreTolerated(t *testing.T) {
	const all = 250_000
	c := NewConsumer(ConsumerOptions{Address: "C", Reset: Earliest})
	c.Subscribe(startTime, "t")
	c.Drain()
	hello := storeHello("C", "S")
	c.Handle(startTime, hello, nil, "S")
	c.Handle(startTime, hello, nil, "S")
	expect(t, showAll(c.Drain().Sends), `W S from C ["t"]`, `W S from C ["t"]`)
	c.Handle(startTime, record(DirectHead, "C", "P", "t", all-1), nil, "S")
	next, fetches := uint64(0), 0
	for asked := c.Drain().Sends; len(asked) > 0; asked = asked[1:] {
		fetches++
		q := asked[0]
		for s := q.Sequence; s <= q.Sequence+uint64(q.Count) && s < all; s++ {
			c.Handle(startTime, record(DirectRecord, "C", "P", "t", s), nil, "S")
			out := c.Drain()
			for range out.Deliveries {
				next++
			}
			for _, again := range out.Sends {
				asked = append(asked[:len(asked):len(asked)], again)
			}
		}
	}
	if next != all || fetches != 3 {
		t.Errorf("%d records of %d after %d fetches", next, all, fetches)
	}
}

// If an ACK to a C producer is lost, the store repeats it on the next HEAD, so that the producer can exit.
func TestLostAckToCProducerIsRepeated(t *testing.T) {
	w := newWriterTest(t, WriterOptions{})
	w.receive(0, record(Record, "t", "P", "t", 0), "P")
	w.expectEffects(`append to t/P 0 [0]`)
	w.stored("P", 1)
	w.expectEffects(`K P t 0`) // This ACK is lost.
	w.receive(time.Second, record(Head, "t", "P", "t", 0), "P")
	w.expectEffects(`K P t 0`)
}

// Every kind of message from jdafka is dropped.
func TestJdafkaMessagesAreDropped(t *testing.T) {
	const id = "550e8400-e29b-41d4-a716-446655440000"
	for _, frame := range []string{
		"Mhello\x00\x05hello\x24" + id + "\x00\x00\x00\x00\x00\x00\x00\x01",
		"Hhello\x00\x05hello\x24" + id + "\x00\x00\x00\x00\x00\x00\x00\x01",
		"F" + id + "\x00\x05hello\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x86\xa0\x24" + id,
		"K" + id + "\x00\x05hello\x00\x00\x00\x00\x00\x00\x00\x00",
		"Ghello\x00\x24" + id,
		"L" + id + "\x00\x24" + id,
	} {
		var m Message
		if err := m.Parse([]byte(frame)); err != ErrVersion {
			t.Errorf("%q: %v", frame, err)
		}
	}
}
