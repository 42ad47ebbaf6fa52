package rfc46

import (
	"slices"
	"time"
)

// WriterOptions configures a [Writer]. Zero values select the defaults.
type WriterOptions struct {
	// Address is the writer's address. Keeping it across restarts prevents producers that require several
	// acknowledgements from counting the store twice.
	Address string
	// Reader is the address of the same store's reader.
	Reader string
	// Retry is the initial fetch retry backoff (default 1 s). It doubles up to MaxRetry (default 8 s).
	Retry, MaxRetry time.Duration
	// SkipTimeout is how long to wait for another source of records reported as deleted before skipping them. The
	// default of 30 s is longer than a store restart.
	SkipTimeout time.Duration
	// HeadRequestInterval is the interval between head requests to other stores (default 60 s).
	HeadRequestInterval time.Duration
	// MaxPartitions limits the partitions (default 262,144). Messages for further partitions are dropped and
	// counted.
	MaxPartitions int

	chunk int // For tests; 0 means chunkSize.
}

// Run is a sequence of consecutive records to append to a partition's log.
type Run struct {
	Partition
	// Number is the writer's partition number. Numbers start at 0 and are never reused.
	Number int
	// First is the first record's sequence number. It is past the log end offset if the records in between are
	// permanently lost.
	First uint64
	// Contents alias the slices passed to Handle.
	Contents [][]byte
}

// End returns one past the run's last sequence number.
func (r *Run) End() uint64 { return r.First + uint64(len(r.Contents)) }

// WriterEffects holds the actions that a writer requests of its driver. Each list is ordered. The driver appends
// the runs, syncs them if so configured, and then calls [Writer.Stored] for each.
type WriterEffects struct {
	Sends []Send
	Runs  []Run
	Skips []Skip
}

// Work is a copy of a writer's effects, so that the state machine can continue while they are carried out. Its
// memory is reused.
type Work struct {
	Sends    []Send
	Runs     []Run
	contents [][]byte
}

// CopyFrom copies the effects.
func (w *Work) CopyFrom(e WriterEffects) {
	w.Sends = append(w.Sends[:0], e.Sends...)
	w.Runs, w.contents = w.Runs[:0], w.contents[:0]
	for _, r := range e.Runs {
		begin := len(w.contents)
		w.contents = append(w.contents, r.Contents...)
		r.Contents = w.contents[begin:len(w.contents):len(w.contents)]
		w.Runs = append(w.Runs, r)
	}
}

// Clear drops the references to messages and contents.
func (w *Work) Clear() {
	clear(w.Sends)
	clear(w.Runs)
	clear(w.contents)
}

// Writer is the half of a store that collects records. It receives them as producers publish, and fetches missed
// ones from any node that has them.
//
//	            the record at next            the log has it
//	(missing) ─────────────────────▶ in a Run ───────────────▶ stored: ACK
//	    │  ▲                             │                        │  ▲ HEAD or RECORD
//	    └──┘ FETCH                       └─ failed ──▶ (missing)  └──┘ of what is stored
//
// Effects accumulate until [Writer.Drain].
type Writer struct {
	opts WriterOptions
	fetcher
	parts         []*writerPartition // Indexed by partition number.
	known         map[Partition]*writerPartition
	last          *writerPartition // Partition of the last message.
	headRequestAt time.Time
	pendingAcks   []*writerPartition // Partitions to acknowledge.
	runs          []Run              // Spare capacity holds memory for reuse.
	skips         []Skip
	// The total number and size of the records in runs.
	records, bytes int
	overLimit      uint64
}

// writerPartition is a partition of a writer. cursor.next is one past the last record
// that is in the log or in a run.
type writerPartition struct {
	cursor
	number     int
	stored     uint64 // The log end offset.
	ackPending bool   // The partition is in Writer.pendingAcks.
	run        int    // The index of the partition's open run in Writer.runs, or -1.
	// otherStoreEnd is the highest log end offset reported by another store.
	otherStoreEnd uint64
	// trustsProducer is set if the producer's responses are accepted because no store responded.
	trustsProducer bool
}

// NewWriter returns the writer of a store with the given partitions and log end offsets. The partitions are
// numbered from 0 in that order.
func NewWriter(now time.Time, o WriterOptions, has []Partition, ends []uint64) *Writer {
	o.HeadRequestInterval = orDuration(o.HeadRequestInterval, time.Minute)
	o.MaxPartitions = orDefault(o.MaxPartitions, 1<<18)
	w := &Writer{opts: o, known: map[Partition]*writerPartition{}, headRequestAt: now}
	w.fetcher = newFetcher(o.Address, o.Retry, o.MaxRetry, orDuration(o.SkipTimeout, 30*time.Second), o.chunk)
	for i, p := range has {
		w.add(p, ends[i])
	}
	return w
}

func (w *Writer) add(p Partition, end uint64) *writerPartition {
	it := &writerPartition{cursor: newCursor(p), number: len(w.parts), stored: end, run: -1}
	it.next, it.end = end, end
	w.parts = append(w.parts, it)
	w.known[p] = it
	return it
}

// Subscribed handles a subscription to prefix on the writer's publisher. If the subscriber is another store's
// reader, the writer requests its heads.
func (w *Writer) Subscribed(prefix []byte) {
	w.resendForSubscriber(prefix)
	if len(prefix) > 1 && len(prefix) <= 1+maxName && Kind(prefix[0]) == ConsumerHello {
		w.sendHello(prefix[1:])
	}
}

// sendHello asks another store's reader for all its heads.
func (w *Writer) sendHello(reader []byte) {
	if string(reader) != w.opts.Reader {
		w.sends = append(w.sends, Send{Message: Message{
			Kind: ConsumerHello, Topic: slices.Clone(reader), Address: w.self, Topics: MakeTopics(""),
		}})
	}
}

// Handle processes a received message. from is the address of the node that sent it, as announced in the beacon for
// that connection's endpoint, or "" if unknown. content is the record's payload, if the message has one.
func (w *Writer) Handle(now time.Time, m *Message, content []byte, from string) {
	switch m.Kind {
	case Record:
		if p := w.find(m); p != nil {
			w.record(now, p, m.Sequence, content)
		}
	case Head:
		w.head(now, m)
	case DirectRecord, DirectHead, StoreHello:
		if string(m.Topic) != w.opts.Address {
			return
		}
		switch m.Kind {
		case DirectRecord:
			w.directRecord(now, m, content, from)
		case DirectHead:
			w.directHead(now, m, from)
		default:
			w.sendHello(m.Address)
		}
	}
}

func (w *Writer) record(now time.Time, p *writerPartition, sequence uint64, content []byte) {
	switch {
	case sequence < p.stored:
		w.queueAck(p) // The sender may have missed the ACK.
	case sequence < p.next:
	case sequence == p.next:
		w.addToRun(p, content)
		w.advance(now, &p.cursor)
	default:
		p.markPublished(sequence)
		w.fetchIfMissing(now, &p.cursor)
	}
}

// addToRun appends content, the record with sequence number p.next, to p's run.
func (w *Writer) addToRun(p *writerPartition, content []byte) {
	if p.run < 0 {
		p.run = len(w.runs)
		w.open(Run{Partition: p.Partition, Number: p.number, First: p.next})
	}
	r := &w.runs[p.run]
	r.Contents = append(r.Contents, content)
	w.records++
	w.bytes += len(content)
}

// open adds a run, reusing the memory of an earlier one.
func (w *Writer) open(r Run) {
	if len(w.runs) < cap(w.runs) {
		r.Contents = w.runs[:len(w.runs)+1][len(w.runs)].Contents[:0]
	}
	w.runs = append(w.runs, r)
}

// directRecord handles a fetch response. C producers answer fetches with the wrong contents, so if another store has
// the record, the writer waits for that store's response.
func (w *Writer) directRecord(now time.Time, m *Message, content []byte, from string) {
	p := w.find(m)
	if p == nil {
		return
	}
	p.trustsProducer = p.fetchEnd != 0 && (p.trustsProducer || p.tries > 1)
	if from == p.Address && m.Sequence < p.otherStoreEnd && !p.trustsProducer {
		return
	}
	w.record(now, p, m.Sequence, content)
}

func (w *Writer) head(now time.Time, m *Message) {
	p := w.find(m)
	switch {
	case p == nil:
	case m.Sequence < p.stored:
		w.queueAck(p)
	default:
		p.markPublished(m.Sequence)
		w.fetchIfMissing(now, &p.cursor)
	}
}

func (w *Writer) directHead(now time.Time, m *Message, from string) {
	p := w.find(m)
	if p == nil {
		return
	}
	if from != p.Address {
		p.otherStoreEnd = max(p.otherStoreEnd, m.Sequence+1)
	}
	p.markPublished(m.Sequence)
	w.fetchIfMissing(now, &p.cursor)
	if m.First > p.next {
		w.recordDeleted(now, &p.cursor, m.First)
	} else {
		w.resetBackoff(&p.cursor)
	}
}

// find returns the message's partition, creating it if needed, or nil if MaxPartitions is reached.
func (w *Writer) find(m *Message) *writerPartition {
	if w.last != nil && w.last.is(m.Subject, m.Address) {
		return w.last
	}
	p := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}]
	if p == nil {
		if len(w.parts) >= w.opts.MaxPartitions {
			w.overLimit++
			return nil
		}
		p = w.add(Partition{Subject: string(m.Subject), Address: string(m.Address)}, 0)
	}
	w.last = p
	return p
}

// Stored reports that a partition's log holds all records before end, durably enough to acknowledge them.
func (w *Writer) Stored(number int, end uint64) {
	if p := w.parts[number]; end > p.stored {
		p.stored = end
		w.queueAck(p)
	}
}

// AppendFailed reports that a run could not be appended and that the log ends at end. Later records will be fetched
// again. The driver must discard the partition's later runs that it has already drained, since they are no longer
// contiguous.
func (w *Writer) AppendFailed(now time.Time, number int, end uint64) {
	p := w.parts[number]
	if p.run >= 0 {
		r := &w.runs[p.run]
		w.discardRun(r)
		r.Contents = r.Contents[:0]
		p.run = -1
	}
	p.end = max(p.end, p.next)
	p.next, p.stored = end, min(p.stored, end)
	w.scheduleFetch(now, &p.cursor) // An immediate refetch would spin on a failed disk.
}

func (w *Writer) discardRun(r *Run) {
	w.records -= len(r.Contents)
	for _, content := range r.Contents {
		w.bytes -= len(content)
	}
}

func (w *Writer) queueAck(p *writerPartition) {
	if !p.ackPending {
		p.ackPending = true
		w.pendingAcks = append(w.pendingAcks, p)
	}
}

// Pending returns the number and size of the records in runs. The driver must drain before they grow too large.
func (w *Writer) Pending() (records, bytes int) { return w.records, w.bytes }

// Tick runs the timers that are due.
func (w *Writer) Tick(now time.Time) {
	w.tick(now, w.skip)
	if now.Before(w.headRequestAt) {
		return
	}
	w.headRequestAt = now.Add(w.opts.HeadRequestInterval)
	w.sends = append(w.sends, Send{Message: Message{Kind: GetHeads, Address: w.self}})
}

// skip advances a partition past records that no node has any more.
func (w *Writer) skip(c *cursor, to uint64) {
	p := w.known[c.Partition]
	p.run = -1 // The next run starts after the gap.
	w.skips = append(w.skips, Skip{Partition: p.Partition, From: p.next, To: to})
	p.next = to
}

// Deadline returns when Tick must next be called.
func (w *Writer) Deadline() time.Time { return earlier(w.deadline(), w.headRequestAt) }

// Drain returns the pending effects. They are valid until the next method call.
func (w *Writer) Drain() WriterEffects {
	for _, p := range w.pendingAcks {
		p.ackPending = false
		if p.stored > 0 {
			w.sends = append(w.sends, Send{Message: Message{Kind: Ack, Topic: p.address, Subject: p.subject, Sequence: p.stored - 1}})
		}
	}
	for i := range w.runs {
		w.parts[w.runs[i].Number].run = -1
	}
	out := WriterEffects{Sends: w.sends, Runs: w.nonEmptyRuns(), Skips: w.skips}
	w.pendingAcks, w.sends, w.runs, w.skips = w.pendingAcks[:0], w.sends[:0], w.runs[:0], w.skips[:0]
	w.records, w.bytes = 0, 0
	return out
}

// nonEmptyRuns returns the runs that contain records. AppendFailed can leave empty runs behind.
func (w *Writer) nonEmptyRuns() []Run {
	full := 0
	for i := range w.runs {
		if len(w.runs[i].Contents) > 0 {
			w.runs[full], w.runs[i] = w.runs[i], w.runs[full]
			full++
		}
	}
	return w.runs[:full]
}

// Partitions returns the partition count. All partition numbers are below it.
func (w *Writer) Partitions() int { return len(w.parts) }

// OverLimit returns the number of messages dropped because of MaxPartitions.
func (w *Writer) OverLimit() uint64 { return w.overLimit }
