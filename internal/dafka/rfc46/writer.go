package rfc46

import (
	"cmp"
	"maps"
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
	// Store is the value of [Detail.Store] (default: Address).
	Store string
	// Location is the store's [Member.Location] (default: Store), and Members is what it has saved of [Writer.Members].
	Location string
	Members  Members
	// AppendsOnly says that the store cannot fill a gap later, so it passes none while another store is down. If the
	// records in the gaps that it reports to [Writer.Stored] appear, it gets them as a branch.
	AppendsOnly bool
	// History returns the epochs that such a store has had, at least those that its Log has deleted. The writer does not modify
	// the result, which is empty if they are not known.
	History func(Partition) History
	// DeletedAt, if not nil, returns when such a store last deleted a partition as a whole, or the zero time. The writer does
	// not take the earlier records again.
	DeletedAt func(Partition) time.Time
	// Log lets the writer split off branches. It is needed if holdings have tips.
	Log Log
	// Retention is the store's retention time, or 0. The writer does not copy partitions that are older.
	Retention time.Duration
	// Retry is the initial fetch retry backoff (default 1 s). It doubles up to MaxRetry (default 8 s).
	Retry, MaxRetry time.Duration
	// SkipTimeout is how long to wait for another source of records reported as deleted before skipping them.
	// GapTimeout is the same for records reported as missing. Both are 2 s by default, which suits a store that can
	// fill its gaps later.
	SkipTimeout, GapTimeout time.Duration
	// HeadRequestInterval is the interval between head requests to other stores (default 60 s).
	HeadRequestInterval time.Duration
	// MaxPartitions limits the partitions (default 262,144). Messages for further partitions are dropped and
	// counted.
	MaxPartitions int

	Chunk int // For tests; 0 means chunkSize.
}

// maxPartitions is the default limit on the partitions of a store or a consumer.
const maxPartitions = 1 << 18

// Run is a sequence of consecutive records to append to a partition's log.
type Run struct {
	Partition
	// First is the first record's sequence number. It may be in a gap of the store, or past its end.
	First uint64
	// FollowsExpired says that retention has deleted all earlier records elsewhere.
	FollowsExpired bool
	// Deleted is then the epoch of the last of those, if it is known.
	Deleted EpochID
	// Time is when the records arrived in another store, or zero if they come from the producer.
	Time  time.Time
	Epoch Epoch
	// Contents alias the slices passed to Handle.
	Contents [][]byte
}

// End returns one past the run's last sequence number.
func (r *Run) End() uint64 { return r.First + uint64(len(r.Contents)) }

// GapAfter returns the records before the run that a log lacks, given its end and its last epoch. Those that retention has deleted
// are no gap.
func (r *Run) GapAfter(end uint64, last EpochID) Ranges {
	switch {
	case r.First <= end, r.FollowsExpired && !r.Deleted.Contradicts(r.Epoch.IDAt(r.First-1)):
		return nil
	case last.Contradicts(r.Epoch.ID): // If the epoch begins before the end, the log has another branch there.
		return Span(min(end, r.Epoch.Base), r.First)
	}
	return Span(end, r.First)
}

// WriterEffects holds the actions that a writer requests of its driver. Each list is ordered. The driver appends
// the runs, syncs them if so configured, and then calls [Writer.Stored] for each.
type WriterEffects struct {
	Sends  []Send
	Runs   []Run
	Splits []Split // The driver carries them out before it appends.
	Skips  []Skip
	Stalls []Stall
	// Members are the stores that the writer knows. The driver saves them before it publishes Sends, and passes them to the
	// store's reader.
	Members Members
	// Forgotten are partitions without records that no node names any more. The driver removes them before it appends.
	Forgotten []Partition
}

// Work is a copy of a writer's effects, so that the state machine can continue while they are carried out. Its
// memory is reused.
type Work struct {
	Sends     []Send
	Runs      []Run
	Splits    []Split
	Members   Members
	Forgotten []Partition
	contents  [][]byte
}

// CopyFrom copies the effects.
func (w *Work) CopyFrom(e WriterEffects) {
	w.Sends = append(w.Sends[:0], e.Sends...)
	w.Splits, w.Members, w.Forgotten = e.Splits, e.Members, e.Forgotten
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
	rounds    int // Counts the periodic head requests.
	forgotten []Partition
	// recheckAt is the time of an extra head request, or zero.
	recheckAt     time.Time
	known         map[Partition]*writerPartition
	last          *writerPartition // Partition of the last message.
	headRequestAt time.Time
	pendingAcks   []*writerPartition // Partitions to acknowledge.
	runs          []Run              // Spare capacity holds memory for reuse.
	skips         []Skip
	splits        []Split
	dropped       map[Partition]dropped // It outlasts Forget, which follows a bridge's split.
	// The total number and size of the records in runs.
	records, bytes int
	overLimit      uint64
}

// writerPartition is a partition of a writer. cursor.next is one past the last record
// that is in the log or in a run.
type writerPartition struct {
	cursor
	held       Holding
	repair     *cursor // The cursor that fills a gap, or nil.
	offered    Ranges  // Further gaps that other nodes can fill.
	appending  bool    // Records are in runs whose outcome is not known yet.
	expired    uint64  // The records before this one have expired on some node.
	deleted    EpochID // The epoch of the last of them.
	released   uint64  // The producer has released the records before this one.
	seen       int     // Writer.rounds at the last message.
	deletion   *deletion
	ackPending bool // The partition is in Writer.pendingAcks.
	run        int  // The index of the partition's open run in Writer.runs, or -1.
	// otherStoreEnd is the highest log end offset reported by another store.
	otherStoreEnd uint64
	// trustsProducer is set if the producer's responses are accepted because no store responded.
	trustsProducer bool
	asked          Mark   // The last GET-EPOCH.
	yieldsTo       string // The store whose longer branch made the writer ask, if any.
	doubts         doubts
	isSplitting    bool // The outcome of a Split is not known yet, so no record is taken.
}

// cursorAt returns the cursor that is responsible for a record.
func (p *writerPartition) cursorAt(sequence uint64) *cursor {
	if r := p.repair; r != nil && sequence == r.next && sequence < r.end {
		return r
	}
	return &p.cursor
}

// NewWriter returns the writer of an empty store. [Writer.Stored] adds the partitions that the store has.
func NewWriter(now time.Time, o WriterOptions) *Writer {
	o.HeadRequestInterval = orDuration(o.HeadRequestInterval, time.Minute)
	o.MaxPartitions = orDefault(o.MaxPartitions, maxPartitions)
	o.Store = cmp.Or(o.Store, o.Address)
	o.Location = cmp.Or(o.Location, o.Store)
	w := &Writer{opts: o, known: map[Partition]*writerPartition{}, dropped: map[Partition]dropped{}, headRequestAt: now}
	w.fetcher = newFetcher(o.Address, o.Retry, o.MaxRetry, orDuration(o.SkipTimeout, 2*time.Second), o.GapTimeout, o.Chunk)
	w.awaitsStores, w.ownStore = o.AppendsOnly, o.Store
	w.join(o.Members)
	return w
}

func (w *Writer) add(p Partition) *writerPartition {
	it := &writerPartition{cursor: newCursor(p), run: -1, seen: w.rounds, deletion: w.deletionOf(p)}
	it.expired, w.known[p] = it.next, it
	return it
}

// Subscribed handles a subscription to prefix on the writer's publisher. If the subscriber is another store's
// reader, the writer requests its heads.
func (w *Writer) Subscribed(now time.Time, prefix []byte) {
	w.resendForSubscriber(prefix)
	// A bridge's writer knows neither where its logs start nor how old their records are, and a head must state both.
	if !w.opts.AppendsOnly && string(prefix) == string(Head) {
		w.announceNewBranches(now)
	}
	if w.opts.AppendsOnly && string(prefix) == string(GetBranch) { // It may have missed the requests that its heads have caused.
		for _, p := range w.known {
			p.doubts = nil // A closed doubt would keep the heads from causing its request again.
		}
		w.sends = append(w.sends, Send{Message: Message{Kind: GetHeads, Address: w.self}})
	}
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
	if m.Detail != nil {
		w.learn(m.Detail.Members)
	}
	switch m.Kind {
	case Record:
		if p := w.find(m); p != nil {
			w.record(now, p, m, content, 0)
		}
	case Head:
		w.head(now, m)
	case GetBranch:
		w.copyForBridge(now, m)
	case DirectRecord, DirectHead, End, EpochOf, StoreHello:
		if string(m.Topic) != w.opts.Address {
			return
		}
		switch m.Kind {
		case DirectRecord:
			w.directRecord(now, m, content, from)
		case DirectHead:
			w.directHead(now, m, from)
		case End:
			if p := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}]; p != nil {
				w.noteEnd(&p.cursor, m)
				w.resolveDoubts(p, m)
			}
		case EpochOf:
			if p := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}]; p != nil {
				w.compare(now, p, m)
				w.resolveDoubts(p, m)
			}
		default:
			w.sendHello(m.Address)
		}
	}
}

func (w *Writer) record(now time.Time, p *writerPartition, m *Message, content []byte, age Age) {
	w.passDeleted(now, p, m)
	sequence := m.Sequence
	switch c := p.cursorAt(sequence); {
	case p.isSplitting, sequence == c.next && c.skip.isPending() && !w.concludeSkip(now, c, m.Epoch):
	case sequence == c.next && m.Epoch.ID != 0 && !w.fits(now, p, c, m.Epoch):
	case sequence == c.next:
		var arrived time.Time
		if age != 0 {
			arrived = now.Add(-age.duration())
		}
		w.addToRun(p, sequence, content, arrived, m.Epoch)
		w.advance(now, c)
	case sequence < p.held.End:
		w.queueAck(p) // The sender may have missed the ACK.
	case sequence > p.next:
		p.markPublished(sequence)
		w.fetchIfMissing(now, &p.cursor)
	}
}

// addToRun appends a record to p's open run, or to a new one if it does not continue that.
func (w *Writer) addToRun(p *writerPartition, sequence uint64, content []byte, arrived time.Time, e Epoch) {
	if p.run < 0 || w.runs[p.run].End() != sequence || !w.runs[p.run].Time.Equal(arrived) || w.runs[p.run].Epoch != e {
		p.run, p.appending = len(w.runs), true
		r := Run{Partition: p.Partition, First: sequence, FollowsExpired: w.followsDeleted(p, sequence, e), Time: arrived, Epoch: e}
		if sequence == p.expired {
			r.Deleted = p.deleted
		}
		w.open(r)
	}
	r := &w.runs[p.run]
	r.Contents = append(r.Contents, content)
	w.records++
	w.bytes += len(content)
}

// followsDeleted reports whether the records before one were deleted on purpose.
func (w *Writer) followsDeleted(p *writerPartition, sequence uint64, e Epoch) bool {
	switch before := e.IDAt(sequence - 1); {
	case !w.opts.AppendsOnly:
	case len(w.members) == 1 && sequence <= p.released:
		return true // The mesh has never had another store, so the bridge has had the records itself, in a topic that was deleted.
	case sequence < p.expired && before != 0: // The store that has deleted the most may have had another branch.
		return before.Is(p.skip.deleted) || before.Is(p.deleted)
	}
	return sequence <= p.expired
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
	c := p.cursorAt(m.Sequence)
	p.trustsProducer = c.fetchEnd != 0 && (p.trustsProducer || c.tries > 1)
	if from == p.Address && m.Age == 0 && m.Sequence < p.otherStoreEnd && !p.trustsProducer {
		return
	}
	age := m.Age
	if from == p.Address {
		age = 0 // Retention counts from the arrival in a store, however long the producer has waited for one.
	}
	w.record(now, p, m, content, age)
}

func (w *Writer) head(now time.Time, m *Message) {
	p := w.find(m)
	if p == nil {
		return
	}
	if m.Sequence < p.held.End {
		w.queueAck(p)
	}
	w.passDeleted(now, p, m)
	p.markPublished(m.Sequence)
	w.fetchIfMissing(now, &p.cursor)
	w.awaitProducer(now, &p.cursor, m)
	if m.Detail != nil {
		w.noteOffer(now, p, m)
		w.compare(now, p, m)
	}
}

func (w *Writer) directHead(now time.Time, m *Message, from string) {
	h, isStore := m.Holding(), !m.isFromProducer(from)
	p := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}]
	// Stores must not keep reminding each other of a partition that has expired, so such a head does not count as a mention.
	if isExpired := isStore && (h.Start >= h.End || w.hasExpired(m.Age)); !isExpired {
		p = w.find(m)
	} else if p != nil && p.fetchEnd == 0 && len(p.held.Gaps)+len(p.doubts) == 0 {
		return
	}
	if p == nil {
		return
	}
	w.passDeleted(now, p, m)
	if isStore {
		p.otherStoreEnd = max(p.otherStoreEnd, h.End)
	} else {
		p.released = h.Start
	}
	// Without a Detail, a store's deleted records cannot be told from those that it has missed.
	if d := m.Detail; d != nil && (isStore || w.hasExpired(d.ReleasedAge)) && (h.Start > p.expired || h.Start == p.expired && h.Deleted != 0) {
		p.expired, p.deleted = h.Start, h.Deleted
	}
	p.markPublished(m.Sequence)
	w.fetchIfMissing(now, &p.cursor)
	w.noteHolding(now, &p.cursor, m, p.expired)
	if p.repair != nil {
		w.noteHolding(now, p.repair, m, p.expired)
	}
	w.noteOffer(now, p, m)
	w.compare(now, p, m)
	w.resolveDoubts(p, m)
}

func (w *Writer) hasExpired(age Age) bool {
	return w.opts.Retention > 0 && age.duration() > w.opts.Retention
}

// find returns the message's partition, creating it if needed, or nil if MaxPartitions is reached.
func (w *Writer) find(m *Message) *writerPartition {
	if w.last != nil && w.last.is(m.Subject, m.Address) {
		return w.last
	}
	p := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}]
	if p == nil {
		if len(w.known) >= w.opts.MaxPartitions {
			w.overLimit++
			return nil
		}
		p = w.add(Partition{Subject: string(m.Subject), Address: string(m.Address)})
	}
	w.last, p.seen = p, w.rounds
	return p
}

// Stored reports what the store has of a partition, durably enough to acknowledge it. The driver calls it at the start,
// after appends, and when retention or damage has changed the holding.
func (w *Writer) Stored(now time.Time, of Partition, h Holding) {
	p := w.known[of]
	if p == nil {
		p = w.add(of)
		w.AnnounceBranch(now, of, h)
	} else if h.End > p.held.End || h.Gaps.Count() < p.held.Gaps.Count() {
		w.queueAck(p)
		w.endProbing(now, p)
	}
	if p.deletion != nil {
		if _, first := of.Origin(); h.End > first {
			p.deletion = nil
		}
	}
	if len(h.Gaps.Without(p.held.Gaps)) > 0 {
		w.RequestHeads(now)
	}
	p.skip.Ranges = p.skip.Without(Span(0, h.End))
	p.held, p.appending = h, p.run >= 0
	if h.End > p.next {
		w.moveTo(now, &p.cursor, h.End)
	}
	w.repairNext(now, p)
}

// AppendFailed reports that a run could not be appended, after Stored has reported what is left. The rest is fetched
// again, but only one record at a time until an append succeeds. The driver must discard the partition's later runs that
// it has already drained.
func (w *Writer) AppendFailed(now time.Time, of Partition) {
	p := w.known[of]
	if p == nil {
		return
	}
	w.abandon(p)
	_, first := of.Origin()
	if p.next, p.probing, p.isSplitting = max(first, p.held.End), true, false; p.next < p.end {
		w.scheduleFetch(now, &p.cursor) // An immediate refetch would spin on a failed disk.
	}
}

func (w *Writer) endProbing(now time.Time, p *writerPartition) {
	for _, c := range []*cursor{&p.cursor, p.repair} {
		if c != nil && c.probing {
			c.probing = false
			w.moveTo(now, c, c.next)
		}
	}
}

// RequestHeads asks the other stores for their heads soon. Calls that come close together share one request.
func (w *Writer) RequestHeads(now time.Time) { w.recheckAt = earlier(w.recheckAt, now.Add(w.retry)) }

// SetFull stops all fetches while the store's disk is full.
func (w *Writer) SetFull(full bool) { w.paused = full }

// abandon ends p's fetches and discards its runs.
func (w *Writer) abandon(p *writerPartition) {
	for i := range p.run + 1 {
		if r := &w.runs[i]; r.Partition == p.Partition {
			w.records -= len(r.Contents)
			for _, content := range r.Contents {
				w.bytes -= len(content)
			}
			r.Contents = r.Contents[:0]
		}
	}
	if w.stopFetch(&p.cursor); p.repair != nil {
		w.stopFetch(p.repair)
	}
	p.run, p.repair, p.offered, p.skip, p.appending, p.tip = -1, nil, nil, skip{}, false, Tip{}
}

// Forget drops all that the writer knows of a partition.
func (w *Writer) Forget(of Partition) {
	if p := w.known[of]; p != nil {
		w.abandon(p)
		delete(w.known, of)
		w.last, p.held = nil, Holding{}
	}
}

// emptyRounds is for how many head requests a partition without records is kept after the last message about it. While
// another node has its records, the store must remember that it has deleted them.
const emptyRounds = 10

func (w *Writer) forgetExpired() {
	w.rounds, w.last = w.rounds+1, nil
	for _, p := range w.known {
		p.doubts = nil
		// Without retention, a partition whose records are all lost stays as a sign of that loss.
		isEmpty := p.held.Start == p.held.End || w.opts.Retention > 0 && len(p.held.Held()) == 0
		if isEmpty && !p.appending && w.rounds-p.seen > emptyRounds {
			w.forgotten = append(w.forgotten, p.Partition)
		}
	}
	slices.SortFunc(w.forgotten, Partition.Compare)
	for _, p := range w.forgotten {
		w.Forget(p)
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
	w.tick(now, w.reportSkip)
	if now.Before(earlier(w.headRequestAt, w.recheckAt)) {
		return
	}
	w.recheckAt = (time.Time{})
	if !now.Before(w.headRequestAt) {
		w.headRequestAt = now.Add(w.opts.HeadRequestInterval)
		w.forgetExpired()
		maps.DeleteFunc(w.dropped, func(_ Partition, d dropped) bool { return now.After(d.Time) })
		w.compareOwnRanges(now)
	}
	w.sends = append(w.sends, Send{Message: Message{Kind: GetHeads, Address: w.self}})
}

// reportSkip reports records that no reachable node has.
func (w *Writer) reportSkip(c *cursor, s Skip) {
	if p := w.known[c.Partition]; c == &p.cursor {
		w.skips = append(w.skips, s)
	}
}

// Deadline returns when Tick must next be called.
func (w *Writer) Deadline() time.Time {
	return earlier(w.deadline(), earlier(w.headRequestAt, w.recheckAt))
}

// Drain returns the pending effects. They are valid until the next method call.
func (w *Writer) Drain() WriterEffects {
	for _, p := range w.pendingAcks {
		p.ackPending = false
		if p.held.End > 0 {
			d := p.held.detail(w.opts.Store, w.members)
			d.AppendsOnly = w.opts.AppendsOnly
			w.sends = append(w.sends, Send{Message: Message{Kind: Ack, Topic: p.address, Subject: p.subject, Sequence: p.held.End - 1, Detail: d}})
		}
	}
	for i := range w.runs {
		if p := w.known[w.runs[i].Partition]; p != nil {
			p.run = -1
		}
	}
	out := WriterEffects{Sends: w.sends, Runs: w.nonEmptyRuns(), Splits: w.splits, Skips: w.skips, Stalls: w.stalls, Members: w.members, Forgotten: w.forgotten}
	w.pendingAcks, w.sends, w.runs, w.skips = w.pendingAcks[:0], w.sends[:0], w.runs[:0], w.skips[:0]
	w.records, w.bytes, w.splits, w.stalls, w.forgotten = 0, 0, nil, nil, nil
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

// Partitions returns the partition count.
func (w *Writer) Partitions() int { return len(w.known) }

// OverLimit returns the number of messages dropped because of MaxPartitions.
func (w *Writer) OverLimit() uint64 { return w.overLimit }
