package rfc46

import (
	"bytes"
	"testing"
)

const batch = 1000

// benchContent is a record of 100 bytes.
func benchContent() []byte { return bytes.Repeat([]byte("x"), 100) }

// benchRecords calls f with consecutive records of a partition.
func benchRecords(b *testing.B, kind Kind, topic string, f func(m *Message, content []byte, last bool)) {
	content := benchContent()
	frame := Append(nil, record(kind, topic, producerID, "letters", 0))
	var m Message
	b.ReportAllocs()
	b.SetBytes(int64(len(content)))
	for i := uint64(0); b.Loop(); i++ {
		if err := m.Parse(frame); err != nil {
			b.Fatal(err)
		}
		m.Sequence = i
		f(&m, content, i%batch == batch-1)
	}
}

// Each iteration publishes and encodes one record. Records are acknowledged a thousand at a time.
func BenchmarkProducer(b *testing.B) {
	p := NewProducer(startTime, ProducerOptions{Address: producerID, Topic: "letters"})
	content := benchContent()
	acked := ack(producerID, "letters", 0)
	var frame []byte
	b.ReportAllocs()
	b.SetBytes(int64(len(content)))
	for b.Loop() {
		sequence, err := p.Publish(startTime, content)
		if err != nil {
			b.Fatal(err)
		}
		if sequence%batch != batch-1 {
			continue
		}
		sends := p.Drain()
		for i := range sends {
			frame = Append(frame[:0], &sends[i].Message)
		}
		acked.Sequence = sequence
		p.Handle(startTime, acked, "S")
	}
}

// Each iteration receives and delivers one record.
func BenchmarkConsumer(b *testing.B) {
	c := NewConsumer(ConsumerOptions{Address: consumerID, Reset: Earliest})
	c.Subscribe(startTime, "letters")
	benchRecords(b, Record, "letters", func(m *Message, content []byte, last bool) {
		c.Handle(startTime, m, content, "")
		if last {
			c.Drain()
		}
	})
	if lag := c.Lag(); len(lag) > 0 {
		b.Fatal(lag)
	}
}

// Each iteration receives one record while the consumer catches up on many partitions in turn.
func BenchmarkConsumerCatchUp(b *testing.B) {
	c := NewConsumer(ConsumerOptions{Address: consumerID, Reset: Earliest})
	c.Subscribe(startTime, "letters")
	const partitions = 16
	var addresses [partitions][]byte
	for i := range addresses {
		addresses[i] = []byte(producerID[:31] + string(rune('A'+i)))
		m := record(DirectHead, consumerID, string(addresses[i]), "letters", 1<<40)
		c.Handle(startTime, m, nil, "")
	}
	n := uint64(0)
	benchRecords(b, DirectRecord, consumerID, func(m *Message, content []byte, last bool) {
		m.Address, m.Sequence = addresses[n%partitions], n/partitions
		n++
		c.Handle(startTime, m, content, "")
		if last {
			c.Drain()
		}
	})
}

// Each iteration receives one record. Records are stored and acknowledged a thousand at a time.
func BenchmarkWriter(b *testing.B) {
	w := NewWriter(startTime, WriterOptions{Address: "W", Reader: "R"})
	benchRecords(b, Record, "letters", func(m *Message, content []byte, last bool) {
		w.Handle(startTime, m, content, "")
		if !last {
			return
		}
		out := w.Drain()
		for i := range out.Runs {
			w.Stored(startTime, out.Runs[i].Partition, Holding{End: out.Runs[i].End()})
		}
	})
	if w.last.held.End == 0 && b.N > batch {
		b.Fatal("nothing is stored")
	}
}

// Each iteration encodes the first frame of one record in a fetch response.
func BenchmarkReader(b *testing.B) {
	r := NewReader(ReaderOptions{Address: "R", Writer: "W"})
	r.SetHolding(Partition{"letters", producerID}, Holding{Start: 0, End: 1 << 60})
	r.Handle(fetch(producerID, consumerID, "letters", 0, 1<<32-1))
	var frame []byte
	read, _ := r.Next(batch)
	next := read.First
	b.ReportAllocs()
	for b.Loop() {
		m := read.Message(next, 0, Epoch{})
		frame = Append(frame[:0], &m)
		if next++; next == read.First+uint64(read.Count) {
			r.Served(read, next)
			r.Handle(fetch(producerID, consumerID, "letters", next, 1<<32-1))
			read, _ = r.Next(batch)
		}
	}
}
