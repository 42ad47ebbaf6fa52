package rfc46

import (
	"math/rand/v2"
	"testing"
	"time"
)

// choices is fuzzer input that decides what an untrusted peer sends.
type choices []byte

func (c *choices) of(n int) int {
	if len(*c) == 0 {
		return 0
	}
	b := (*c)[0]
	*c = (*c)[1:]
	return int(b) % n
}

func (c *choices) name() []byte {
	return []byte([]string{"P", "Q", "C", "W", "R", "X", "t", "tt", "u", "v"}[c.of(10)])
}

func (c *choices) sequence() uint64 {
	if n := c.of(14); n < 12 {
		return uint64(n)
	} else if n == 12 {
		return MaxSequence
	}
	return MaxSequence - uint64(c.of(3))
}

func (c *choices) epoch(sequence uint64) Epoch {
	ids := []EpochID{0, LeaderEpochID(1, 0), LeaderEpochID(1, 1), LeaderEpochID(2, 1), producerEpochBit | 1, producerEpochBit | 1<<32 | 1}
	return Epoch{ID: ids[c.of(len(ids))], Base: min(c.sequence(), sequence), Parent: ids[c.of(len(ids))]}
}

// message returns an arbitrary well-formed message.
func (c *choices) message() *Message {
	m := &Message{
		Kind:  []Kind{Record, DirectRecord, Fetch, Ack, Head, DirectHead, GetHeads, ConsumerHello, StoreHello, Seek, Position, GetEnd, End, Stores, GetEpoch, EpochOf}[c.of(16)],
		Topic: c.name(), Address: c.name(), Subject: c.name(), Sequence: c.sequence(),
		Count: []uint32{0, 1, 5, 1<<32 - 1}[c.of(4)],
	}
	if c.of(3) == 0 {
		m.First = c.sequence() + 1
	}
	if c.of(2) == 0 {
		m.Age = []Age{JustNow, 5000, maxAge}[c.of(3)]
		m.Detail = &Detail{Store: []string{"", "S"}[c.of(2)], Start: min(c.sequence(), m.Sequence+1)}
		m.Detail.Members = Members{{string(c.name()), string(c.name()), uint32(c.sequence())}}[:c.of(2)]
		m.Detail.Gaps = Span(c.sequence(), c.sequence()).Within(Span(m.Detail.Start, m.Sequence+1))
	}
	if c.of(2) == 0 {
		m.Epoch = c.epoch(m.Sequence)
	}
	if last := min(c.sequence(), m.Sequence); m.Detail != nil && c.of(2) == 0 {
		m.Detail.Tips, m.Detail.IsPublisher = []Tip{{c.epoch(last), last}}, c.of(2) == 0
	}
	m.Topics = MakeTopics([]string{"", "t", "u"}[:c.of(4)]...)
	return m
}

// For arbitrary messages in any order, the state machines stay within their limits, do not panic, and do not
// reschedule a timer that has just fired for the same instant.
func FuzzMachines(f *testing.F) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		seed := make([]byte, 2000)
		for i := range seed {
			seed[i] = byte(rng.Uint32())
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c := choices(data)
		now := startTime
		p := NewProducer(now, ProducerOptions{Address: "P", Topic: "t", MaxRecords: 5, MaxBytes: 20, MaxRequesters: 3, MinAcks: c.of(4) - 1})
		cons := NewConsumer(ConsumerOptions{Address: "C", Reset: Reset(c.of(3)), Siblings: c.of(2) == 0, MaxPartitions: 3, Chunk: 3})
		w := NewWriter(now, WriterOptions{Address: "W", Reader: "R", MaxPartitions: 3, Chunk: 3, Log: lineage{Range{2, 9}, []Epoch{c.epoch(0), c.epoch(8)}}})
		r := NewReader(ReaderOptions{Address: "R", Writer: "W", MaxRequesters: 3})
		for len(c) > 0 {
			m, from := c.message(), string(c.name())
			p.Handle(now, m, from)
			cons.Handle(now, m, nil, from)
			w.Handle(now, m, nil, from)
			r.Handle(m)
			act(t, &c, &now, p, cons, w, r)
			if len(cons.known) > 3 || len(cons.heap) > 2*3 || len(w.known) > 3 || len(w.heap) > 2*3 || len(r.fetches.ring) > 3 || len(r.heads) > 3 ||
				len(p.fetches.ring) > 3 || len(p.fetches.known) != len(p.fetches.ring) || len(r.fetches.known) != len(r.fetches.ring) {
				t.Fatal("a limit was exceeded")
			}
			if n, bytes := p.Unacked(); n > 5 || bytes > 20 {
				t.Fatalf("%d records of %d bytes are kept", n, bytes)
			}
		}
	})
}

// act performs a random application call, disk event or clock step.
func act(t *testing.T, c *choices, now *time.Time, p *Producer, cons *Consumer, w *Writer, r *Reader) {
	switch c.of(12) {
	case 0:
		_, _ = p.Publish(*now, make([]byte, c.of(8)))
	case 1:
		p.StoreLeft(string(c.name()))
	case 2:
		cons.Subscribe(*now, string(c.name()))
	case 3:
		cons.Unsubscribe(string(c.name()))
	case 4:
		prefix := []Kind{StoreHello, ConsumerHello, Head, Fetch}[c.of(4)].Prefix(string(c.name()))
		p.Subscribed(*now, prefix)
		cons.Subscribed(prefix)
		w.Subscribed(*now, prefix)
		r.Subscribed(prefix)
	case 5, 6:
		applyEffects(c, *now, w, r)
	case 7:
		if n := len(r.parts); n > 0 {
			h := r.parts[c.of(n)]
			if h.End > h.Start {
				r.SetHolding(h.Partition, Holding{Start: h.Start + 1, End: h.End * uint64(c.of(2))})
			}
		}
	case 8:
		serve(t, c, p, r)
	case 9, 10:
		*now = now.Add(time.Duration(c.of(4000)*20) * time.Millisecond)
	}
	for range 100 {
		if d := earlier(earlier(p.Deadline(), cons.Deadline()), w.Deadline()); d.IsZero() || d.After(*now) {
			drainAll(t, p, cons, r)
			return
		}
		p.Tick(*now)
		cons.Tick(*now)
		w.Tick(*now)
	}
	t.Fatal("a timer stays due forever")
}

func applyEffects(c *choices, now time.Time, w *Writer, r *Reader) {
	e := w.Drain()
	for _, s := range e.Splits {
		w.AppendFailed(now, s.Partition)
	}
	for _, run := range e.Runs {
		if c.of(5) == 0 {
			w.AppendFailed(now, run.Partition)
			continue
		}
		h := Holding{End: run.End(), Gaps: Span(uint64(c.of(4)), run.First)}
		w.Stored(now, run.Partition, h)
		if len(r.known) < 3 {
			r.SetHolding(run.Partition, h)
		}
	}
}

func serve(t *testing.T, c *choices, p *Producer, r *Reader) {
	for range 100 {
		more := p.Serve(1 + c.of(5))
		more = r.ServeHeads(1+c.of(5)) || more
		if read, ok := r.Next(1 + c.of(5)); ok {
			more = true
			if read.Count < 1 {
				t.Fatalf("read %+v", read)
			}
			r.Served(read, read.First+uint64(c.of(read.Count+1)))
		}
		if !more {
			return
		}
	}
	t.Fatal("responses never end")
}

// drainAll drains the pending effects, whose number must be bounded by the input.
func drainAll(t *testing.T, p *Producer, cons *Consumer, r *Reader) {
	out := cons.Drain()
	if n := len(p.Drain()) + len(out.Sends) + len(r.Drain()); n > 600 {
		t.Fatalf("%d messages at once", n)
	}
}
