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
	// MaxRequesters limits pending fetches and, separately, pending head requests (default 4096). Further requests are
	// dropped, and the requester retries.
	MaxRequesters int
}

// Read is part of a fetch response. The driver reads the records and publishes them as DIRECT-RECORDs; see
// [Read.Message].
type Read struct {
	Partition
	Number int
	// First is the first sequence number, and Count the maximum number of records.
	First uint64
	Count int

	requester []byte
	subject   []byte
	address   []byte
}

// Message returns the first frame for one record of the response.
func (r *Read) Message(sequence uint64) Message {
	return Message{Kind: DirectRecord, Topic: r.requester, Address: r.address, Subject: r.subject, Sequence: sequence}
}

// Reader is the half of a store that serves head requests and fetches.
//
//	GET-HEADS, CONSUMER-HELLO ──▶ head requests ──ServeHeads──▶ DIRECT-HEADs
//	FETCH ──▶ fetch requests ──Next──▶ Read ──Served──▶ … ──▶ DIRECT-HEAD, if there are more
//
// Outgoing messages accumulate until [Reader.Drain].
type Reader struct {
	opts    ReaderOptions
	self    []byte
	parts   []storedRange // Indexed by the writer's partition number.
	known   map[Partition]int
	fetches fetchQueue
	heads   []headRequest
	// headBytes is the total size of the topics in heads.
	headBytes int
	sends     []Send
}

// storedRange describes a log that holds [start, end). It originally started at begin; retention has deleted [begin,
// start).
type storedRange struct {
	Partition
	subject, address  []byte
	begin, start, end uint64
}

// gone returns the log start offset to report to peers that fetch earlier records. It returns 0 if retention has
// deleted nothing: this store never had the earlier records, and other stores may have them.
func (h *storedRange) gone() uint64 {
	if h.start > h.begin {
		return h.start
	}
	return 0
}

// headRequest is a request for the heads of all partitions whose subjects start with one of topics.
type headRequest struct {
	requester []byte
	topics    Topics
	next      int // Number of the next partition to scan.
}

// maxHeadBytes limits the total size of the topics in pending head requests.
const maxHeadBytes = 16 << 20

// NewReader returns the reader of an empty store.
func NewReader(o ReaderOptions) *Reader {
	o.MaxRequesters = orDefault(o.MaxRequesters, 4096)
	return &Reader{opts: o, self: []byte(o.Address), known: map[Partition]int{}, fetches: newFetchQueue(o.MaxRequesters)}
}

// SetRange records that a partition's log holds [start, end). number is the writer's partition number. The log
// originally started at begin; retention has deleted [begin, start).
func (r *Reader) SetRange(number int, p Partition, begin, start, end uint64) {
	for len(r.parts) <= number {
		r.parts = append(r.parts, storedRange{})
	}
	h := &r.parts[number]
	if h.Partition != p {
		*h = storedRange{Partition: p, subject: []byte(p.Subject), address: []byte(p.Address)}
		r.known[p] = number
	}
	h.begin, h.start, h.end = begin, start, end
}

// Subscribed handles a subscription to prefix on the reader's publisher. Consumers and other stores' writers are
// sent a STORE-HELLO.
func (r *Reader) Subscribed(prefix []byte) {
	if len(prefix) < 2 || len(prefix) > 1+maxName || Kind(prefix[0]) != StoreHello || string(prefix[1:]) == r.opts.Writer {
		return
	}
	r.sends = append(r.sends, Send{Message: Message{Kind: StoreHello, Topic: slices.Clone(prefix[1:]), Address: r.self}})
}

// Handle processes a received message.
func (r *Reader) Handle(m *Message) {
	if string(m.Address) == r.opts.Writer {
		return
	}
	switch m.Kind {
	case Fetch:
		r.fetch(m)
	case GetHeads:
		r.queueHeadRequest(m.Address, MakeTopics(string(m.Topic)))
	case ConsumerHello:
		if string(m.Topic) == r.opts.Address && len(m.Topics) > 0 {
			r.queueHeadRequest(m.Address, m.Topics)
		}
	}
}

func (r *Reader) queueHeadRequest(requester []byte, topics Topics) {
	for i := range r.heads {
		if q := &r.heads[i]; bytes.Equal(q.requester, requester) && bytes.Equal(q.topics, topics) {
			q.next = 0
			return
		}
	}
	if len(r.heads) >= r.opts.MaxRequesters || r.headBytes+len(topics) > maxHeadBytes {
		return
	}
	r.headBytes += len(topics)
	r.heads = append(r.heads, headRequest{requester: slices.Clone(requester), topics: slices.Clone(topics)})
}

// fetch queues a fetch request. Unlike the C implementation, the reader does not return one record more than
// requested.
func (r *Reader) fetch(m *Message) {
	number, found := r.known[Partition{Subject: string(m.Subject), Address: string(m.Topic)}]
	if !found {
		return
	}
	switch h := &r.parts[number]; {
	case m.Sequence < h.start:
		if h.gone() > 0 {
			r.head(slices.Clone(m.Address), h)
		}
	case m.Sequence < h.end && m.Count > 0:
		r.fetches.add(m.Address, number, m.Sequence, m.Sequence+uint64(m.Count))
	}
}

func (r *Reader) head(requester []byte, h *storedRange) {
	r.sends = append(r.sends, Send{Message: Message{
		Kind: DirectHead, Topic: requester, Address: h.address, Subject: h.subject, Sequence: h.end - 1, First: h.gone(),
	}})
}

// Next returns the next read, of at most limit records, or false if no fetch is pending. Fetches are served
// round-robin. The driver must complete each Read with [Reader.Served] before it calls Next again.
func (r *Reader) Next(limit int) (Read, bool) {
	for {
		q := r.fetches.pick()
		if q == nil {
			return Read{}, false
		}
		h := &r.parts[q.partition]
		if q.next >= h.start && q.next < h.end {
			return Read{
				Partition: h.Partition, Number: q.partition, First: q.next, Count: int(min(uint64(limit), q.end-q.next, h.end-q.next)),
				requester: q.requester, subject: h.subject, address: h.address,
			}, true
		}
		r.fetches.drop(q)
		if q.next < h.start {
			r.head(q.requester, h)
		}
	}
}

// Served reports the progress of a response. next is one past the last record published. If next equals read.First,
// nothing was published because the log has a gap or is unreadable, and the request is dropped.
func (r *Reader) Served(read Read, next uint64) {
	q := r.fetches.known[requestKey{string(read.requester), read.Number}]
	if q == nil || q.next != read.First {
		return // The requester has since sent a new fetch.
	}
	r.fetches.advance()
	q.next = next
	h := &r.parts[q.partition]
	if next > read.First && next < q.end && next < h.end {
		return
	}
	r.fetches.drop(q)
	if next == q.end && next < h.end {
		r.head(q.requester, h) // C consumers fetch more only after a head.
	}
}

// PendingFetches returns the number of pending fetches.
func (r *Reader) PendingFetches() int { return len(r.fetches.ring) }

// Postpone reports that nothing could be published yet because the requester is slow. The request stays queued.
func (r *Reader) Postpone(read Read) {
	if q := r.fetches.known[requestKey{string(read.requester), read.Number}]; q != nil && q.next == read.First {
		r.fetches.advance()
	}
}

// Gap reports that the log permanently lacks [read.First, to). The requester is notified and may find the records
// elsewhere.
func (r *Reader) Gap(read Read, to uint64) {
	q := r.fetches.known[requestKey{string(read.requester), read.Number}]
	if q == nil || q.next != read.First {
		return
	}
	r.fetches.advance()
	r.fetches.drop(q)
	h := &r.parts[q.partition]
	r.sends = append(r.sends, Send{Message: Message{
		Kind: DirectHead, Topic: q.requester, Address: h.address, Subject: h.subject, Sequence: h.end - 1, First: to,
	}})
}

// ServeHeads serves pending head requests and reports whether any remain. limit is roughly the number of heads to
// process.
func (r *Reader) ServeHeads(limit int) bool {
	for limit > 0 && len(r.heads) > 0 {
		q := &r.heads[0]
		cost := 1 + len(q.topics)/64
		for ; limit > 0 && q.next < len(r.parts); q.next++ {
			if h := &r.parts[q.next]; h.end > 0 && q.wants(h.subject) {
				r.head(q.requester, h)
			}
			limit -= cost
		}
		if q.next >= len(r.parts) {
			r.headBytes -= len(q.topics)
			r.heads = slices.Delete(r.heads, 0, 1)
		}
	}
	return len(r.heads) > 0
}

func (q *headRequest) wants(subject []byte) bool {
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
