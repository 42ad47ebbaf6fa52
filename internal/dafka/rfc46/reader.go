package rfc46

import (
	"bytes"
	"slices"
)

// ReaderOptions configures a [Reader]. Zero values select the defaults.
type ReaderOptions struct {
	Address string // The reader's address.
	// Writer is the address of the same store's writer, whose requests the reader ignores.
	Writer string
	// MaxAskers limits pending fetches and, separately, pending head requests (default 4096). Further requests are
	// dropped, and the requester retries.
	MaxAskers int
}

// Read is part of a fetch response. The driver reads the records and publishes them as DIRECT-RECORDs; see
// [Read.Message].
type Read struct {
	Partition
	Number int
	// First is the first sequence number, and Count the maximum number of records.
	First uint64
	Count int

	asker   []byte
	subject []byte
	address []byte
}

// Message returns the first frame for one record of the response.
func (r *Read) Message(sequence uint64) Message {
	return Message{Kind: DirectRecord, Topic: r.asker, Address: r.address, Subject: r.subject, Sequence: sequence}
}

// Reader is the half of a store that serves head requests and fetches.
//
//	GET-HEADS, CONSUMER-HELLO ──▶ head requests ──ServeHeads──▶ DIRECT-HEADs
//	FETCH ──▶ fetch requests ──Next──▶ Read ──Served──▶ … ──▶ DIRECT-HEAD, if there are more
//
// Outgoing messages accumulate until [Reader.Drain].
type Reader struct {
	o     ReaderOptions
	self  []byte
	parts []held // Indexed by the writer's partition number.
	known map[Partition]int
	asks  questions
	heads []headQuestion
	// headBytes is the total size of the topics in heads.
	headBytes int
	sends     []Send
}

// held describes a log that holds [start, end). It originally started at begin; retention has deleted [begin,
// start).
type held struct {
	Partition
	subject, address  []byte
	begin, start, end uint64
}

// gone returns the start offset to report to requesters of earlier records. It returns 0 if retention deleted
// nothing, because other stores may have those records.
func (h *held) gone() uint64 {
	if h.start > h.begin {
		return h.start
	}
	return 0
}

// headQuestion is a request for the heads of all partitions whose subjects start with one of topics.
type headQuestion struct {
	asker  []byte
	topics Topics
	next   int // Number of the next partition to scan.
}

// maxHeadBytes limits the total size of the topics in pending head requests.
const maxHeadBytes = 16 << 20

// NewReader returns the reader of an empty store.
func NewReader(o ReaderOptions) *Reader {
	o.MaxAskers = orDefault(o.MaxAskers, 4096)
	return &Reader{o: o, self: []byte(o.Address), known: map[Partition]int{}, asks: newQuestions(o.MaxAskers)}
}

// Holds records that the log with the given writer's number holds [start, end). The log originally started at
// begin; retention has deleted [begin, start).
func (r *Reader) Holds(number int, p Partition, begin, start, end uint64) {
	for len(r.parts) <= number {
		r.parts = append(r.parts, held{})
	}
	h := &r.parts[number]
	if h.Partition != p {
		*h = held{Partition: p, subject: []byte(p.Subject), address: []byte(p.Address)}
		r.known[p] = number
	}
	h.begin, h.start, h.end = begin, start, end
}

// Subscribed handles a subscription to prefix on the reader's publisher. Consumers and other stores' writers are
// sent a STORE-HELLO.
func (r *Reader) Subscribed(prefix []byte) {
	if len(prefix) < 2 || len(prefix) > 1+maxName || Kind(prefix[0]) != StoreHello || string(prefix[1:]) == r.o.Writer {
		return
	}
	r.sends = append(r.sends, Send{Message: Message{Kind: StoreHello, Topic: slices.Clone(prefix[1:]), Address: r.self}})
}

// Handle processes a received message.
func (r *Reader) Handle(m *Message) {
	if string(m.Address) == r.o.Writer {
		return
	}
	switch m.Kind {
	case Fetch:
		r.fetch(m)
	case GetHeads:
		r.askHeads(m.Address, MakeTopics(string(m.Topic)))
	case ConsumerHello:
		if string(m.Topic) == r.o.Address && len(m.Topics) > 0 {
			r.askHeads(m.Address, m.Topics)
		}
	}
}

func (r *Reader) askHeads(asker []byte, topics Topics) {
	for i := range r.heads {
		if q := &r.heads[i]; bytes.Equal(q.asker, asker) && bytes.Equal(q.topics, topics) {
			q.next = 0
			return
		}
	}
	if len(r.heads) >= r.o.MaxAskers || r.headBytes+len(topics) > maxHeadBytes {
		return
	}
	r.headBytes += len(topics)
	r.heads = append(r.heads, headQuestion{asker: slices.Clone(asker), topics: slices.Clone(topics)})
}

// fetch queues a fetch request. Unlike the C implementation, the reader does not return one record more than
// requested.
func (r *Reader) fetch(m *Message) {
	number, there := r.known[Partition{Subject: string(m.Subject), Address: string(m.Topic)}]
	if !there {
		return
	}
	switch h := &r.parts[number]; {
	case m.Sequence < h.start:
		if h.gone() > 0 {
			r.head(slices.Clone(m.Address), h)
		}
	case m.Sequence < h.end && m.Count > 0:
		r.asks.ask(m.Address, number, m.Sequence, m.Sequence+uint64(m.Count))
	}
}

func (r *Reader) head(asker []byte, h *held) {
	r.sends = append(r.sends, Send{Message: Message{
		Kind: DirectHead, Topic: asker, Address: h.address, Subject: h.subject, Sequence: h.end - 1, First: h.gone(),
	}})
}

// Next returns the next read, of at most limit records, or false if no fetch is pending. Fetches are served
// round-robin. The driver must complete each Read with [Reader.Served] before it calls Next again.
func (r *Reader) Next(most int) (Read, bool) {
	for {
		q := r.asks.pick()
		if q == nil {
			return Read{}, false
		}
		h := &r.parts[q.partition]
		if q.next >= h.start && q.next < h.end {
			return Read{
				Partition: h.Partition, Number: q.partition, First: q.next, Count: int(min(uint64(most), q.end-q.next, h.end-q.next)),
				asker: q.asker, subject: h.subject, address: h.address,
			}, true
		}
		r.asks.drop(q)
		if q.next < h.start {
			r.head(q.asker, h)
		}
	}
}

// Served reports the progress of a response. next is one past the last record published, or read.First if there was
// none. In that case the log has a gap or is unreadable, and the request is dropped.
func (r *Reader) Served(read Read, next uint64) {
	q := r.asks.known[asked{string(read.asker), read.Number}]
	if q == nil || q.next != read.First {
		return // The requester has since sent a new fetch.
	}
	r.asks.pass()
	q.next = next
	h := &r.parts[q.partition]
	if next > read.First && next < q.end && next < h.end {
		return
	}
	r.asks.drop(q)
	if next == q.end && next < h.end {
		r.head(q.asker, h) // C consumers fetch more only after a head.
	}
}

// Askers returns the number of pending fetches.
func (r *Reader) Askers() int { return len(r.asks.ring) }

// Later reports that nothing could be published yet because the requester is slow. The request stays queued.
func (r *Reader) Later(read Read) {
	if q := r.asks.known[asked{string(read.asker), read.Number}]; q != nil && q.next == read.First {
		r.asks.pass()
	}
}

// Gap reports that the log permanently lacks [read.First, to). The requester is notified and may find the records
// elsewhere.
func (r *Reader) Gap(read Read, to uint64) {
	q := r.asks.known[asked{string(read.asker), read.Number}]
	if q == nil || q.next != read.First {
		return
	}
	r.asks.pass()
	r.asks.drop(q)
	h := &r.parts[q.partition]
	r.sends = append(r.sends, Send{Message: Message{
		Kind: DirectHead, Topic: q.asker, Address: h.address, Subject: h.subject, Sequence: h.end - 1, First: to,
	}})
}

// ServeHeads serves head requests, doing roughly the work of limit heads, and reports whether work remains.
func (r *Reader) ServeHeads(most int) bool {
	for most > 0 && len(r.heads) > 0 {
		q := &r.heads[0]
		cost := 1 + len(q.topics)/64
		for ; most > 0 && q.next < len(r.parts); q.next++ {
			if h := &r.parts[q.next]; h.end > 0 && q.wants(h.subject) {
				r.head(q.asker, h)
			}
			most -= cost
		}
		if q.next >= len(r.parts) {
			r.headBytes -= len(q.topics)
			r.heads = slices.Delete(r.heads, 0, 1)
		}
	}
	return len(r.heads) > 0
}

func (q *headQuestion) wants(subject []byte) bool {
	for topic := range q.topics.All() {
		if bytes.HasPrefix(subject, topic) {
			return true
		}
	}
	return false
}

// Drain returns the messages to publish, in order. They are valid until the next method call.
func (r *Reader) Drain() []Send {
	sends := r.sends
	r.sends = r.sends[:0]
	return sends
}
