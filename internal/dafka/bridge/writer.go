package bridge

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
)

// maxBacklogBytes limits the total size of the messages waiting to be stored. Up to the same amount may also be in
// the append that is in progress.
const maxBacklogBytes = 32 << 20

// writer is the node that collects records. Its inlets feed them to the state machine; run stores them and sends
// the state machine's messages.
type writer struct {
	bridge  *Bridge
	node    *mesh.Node
	address string

	mu      sync.Mutex
	table   *table
	machine *bridgestate.Writer
	last    *meshPartition // Partition of the last message.
	backlog *mesh.Backlog

	wake wake.Signal

	// Only the run goroutine uses the fields below.
	work     bridgestate.Work
	storing  []*zmtp.Batch
	saver    *historySaver
	outcomes outcomes // Those of the last appends.

	due struct {
		sync.Mutex
		parts map[*meshPartition]bool // Partitions whose high watermarks may have risen.
	}
}

func newWriter(b *Bridge, address, reader string) *writer {
	w := &writer{bridge: b, address: address, table: &table{}, wake: wake.NewSignal(), saver: newHistorySaver(b)}
	w.backlog = mesh.NewBacklog(&w.mu, maxBacklogBytes)
	w.machine = bridgestate.NewWriter(time.Now(), rfc46.WriterOptions{
		Address: address, Reader: reader, Store: b.opts.ClusterID, GapTimeout: b.opts.Config.GapTimeout,
		Location: b.opts.Members.Location(), Members: b.opts.Members.Load(),
		DeletedAt: func(p rfc46.Partition) time.Time { return w.table.deletedAt(p) },
	})
	w.due.parts = map[*meshPartition]bool{}
	return w
}

// commitWaker is the [partition.Waker] with which the writer waits for a partition's high watermark.
type commitWaker struct {
	writer *writer
	part   *meshPartition
}

// Wake implements [partition.Waker].
func (c commitWaker) Wake() {
	c.writer.due.Lock()
	defer c.writer.due.Unlock()
	c.writer.due.parts[c.part] = true
	c.writer.wake.Wake()
}

func (w *writer) join(o mesh.Options) (err error) {
	o.Address, o.Publisher, o.Subscribed = w.address, zmtp.XPub, w.subscribed
	o.Inlets = []mesh.Inlet{
		{Prefixes: rfc46.WriterPrefixes(o.Address), HighWater: o.HighWater, Receive: func(b *zmtp.Batch, from string) { w.receive(b, from, true) }},
		{Prefixes: rfc46.PublishedPrefixes(), HighWater: o.HighWater, Receive: func(b *zmtp.Batch, from string) { w.receive(b, from, false) }},
	}
	w.mu.Lock() // Hold the lock so that no received batch is handled before node is set.
	defer w.mu.Unlock()
	w.node, err = mesh.Join(o)
	return err
}

// applyTable applies a new table. A partition whose mapping has changed continues from its high watermark.
func (w *writer) applyTable(t *table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.table
	w.table, w.last = t, nil
	for _, p := range was.ledButNotIn(t) {
		if p.isStored() {
			w.machine.Remove(p.state)
		}
		p.replica.CancelAwaitCommitted(commitWaker{w, p})
	}
	for _, p := range t.ledButNotIn(was) {
		if p.isStored() {
			w.awaitCommit(p)
			w.machine.Add(time.Now(), p.state)
		} else if p.Role == bridgestate.Branch && p.mayRead {
			w.machine.AnnounceBranch(time.Now(), p.Partition, p.holding())
		}
	}
	w.wake.Wake()
}

// awaitCommit makes a partition due when more of it is committed. It must precede the report of what is committed now.
func (w *writer) awaitCommit(p *meshPartition) {
	s, err := p.replica.State(p.epoch)
	if err != nil {
		return
	}
	waker := commitWaker{w, p}
	p.replica.CancelAwaitCommitted(waker)
	if s.HighWatermark < s.End && !p.replica.AwaitCommitted(s.HighWatermark+1, p.epoch, waker) && p.holding().End > max(p.First, uint64(s.HighWatermark)) {
		waker.Wake()
	}
}

// receive handles records, heads and messages from other stores. It blocks while the backlog is full and until the
// admission of new producers is decided.
func (w *writer) receive(b *zmtp.Batch, from string, urgent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isForOtherNodeLocked(b, from) {
		b.Release()
		return
	}
	if newProducers := w.newProducersLocked(b); len(newProducers) > 0 {
		w.mu.Unlock()
		w.bridge.admission.wait(newProducers)
		w.mu.Lock()
	}
	if !w.backlog.Await(urgent) {
		return
	}
	before, _ := w.machine.Pending()
	now := time.Now()
	var m rfc46.Message
	for _, frames := range b.Messages {
		content, err := m.ParseFrames(frames)
		if err != nil {
			w.node.Malformed()
			continue
		}
		w.handleLocked(now, &m, content, from)
	}
	if after, _ := w.machine.Pending(); after == before {
		b.Release()
	} else {
		w.backlog.Add(b)
	}
	w.wake.Wake()
}

func (w *writer) handleLocked(now time.Time, m *rfc46.Message, content []byte, from string) {
	if w.noteSiblingLocked(m); !w.machine.Handle(now, m, content, from) {
		w.countRejectionLocked(m)
	}
}

// noteSiblingLocked learns from the head of another node of the cluster how much is deleted of the prefixes that it leads.
func (w *writer) noteSiblingLocked(m *rfc46.Message) {
	if m.Kind != rfc46.DirectHead || m.Detail == nil || m.Detail.Store != w.bridge.opts.ClusterID {
		return
	}
	for _, p := range w.table.prefixes[rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}] {
		p.deletedBefore.Store(max(p.deletedBefore.Load(), m.Detail.Start))
	}
}

// isForOtherNodeLocked reports whether a batch comes from a producer whose partition another node leads. A producer sends
// nothing about other partitions.
func (w *writer) isForOtherNodeLocked(b *zmtp.Batch, from string) bool {
	var m rfc46.Message
	if len(b.Messages) == 0 || m.Parse(b.Messages[0][0]) != nil || m.Kind != rfc46.Record || string(m.Address) != from {
		return false
	}
	p := w.knownLocked(&m)
	return p != nil && !p.isLed
}

// newProducersLocked returns the producers in a batch that are neither admitted nor rejected.
func (w *writer) newProducersLocked(b *zmtp.Batch) (all []rfc46.Partition) {
	var m rfc46.Message
	var names []byte // The start of the last record that was examined, up to its sequence number.
	for _, frames := range b.Messages {
		if names != nil && bytes.HasPrefix(frames[0], names) {
			continue
		}
		if _, err := m.ParseFrames(frames); err != nil || !bridgestate.OffersRecords(&m, w.bridge.opts.ClusterID) {
			continue
		}
		if m.Kind.HasContent() {
			names = frames[0][:m.NamesLength()]
		}
		if w.knownLocked(&m) != nil {
			continue
		}
		p := rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}
		if !slices.Contains(all, p) && !w.table.isOwnBranch(p) && !w.table.isDeleted(p, &m, time.Now()) && !w.bridge.admission.isIgnored(p) {
			all = append(all, p)
		}
	}
	return all
}

// knownLocked returns the partition that a message refers to, or nil if it is unknown.
func (w *writer) knownLocked(m *rfc46.Message) *meshPartition {
	if p := w.last; p != nil && string(m.Address) == p.Address && string(m.Subject) == p.Subject {
		return p
	}
	p := w.table.byPartition[rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}]
	if p != nil {
		w.last = p
	}
	return p
}

// countRejectionLocked counts a message that the state machine has ignored, if its producer is rejected.
func (w *writer) countRejectionLocked(m *rfc46.Message) {
	p := w.knownLocked(m)
	if p == nil && w.bridge.admission.isRejected(rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}) {
		w.bridge.rejected.Add(1)
	}
	if p != nil && p.isLed && p.takesRecords() && !p.mayWrite {
		w.bridge.rejected.Add(1)
		w.bridge.admission.logRejection(p.Partition, errMayNotWrite)
	}
}

func (w *writer) subscribed(prefix []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.Subscribed(time.Now(), prefix)
	w.wake.Wake()
}

// requestHeads makes the stores offer their partitions again soon.
func (w *writer) requestHeads() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.RequestHeads(time.Now())
	w.wake.Wake()
}

// close unblocks waiting inlets.
func (w *writer) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog.Close()
}

// run stores incoming records until ctx ends.
func (w *writer) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for w.wake.WaitOr(ctx, timer.C) {
		for w.turn() && ctx.Err() == nil {
		}
		w.mu.Lock()
		at := w.machine.Deadline()
		w.mu.Unlock()
		timer.Reset(time.Until(at))
	}
}

// turn sends the state machine's messages and appends its runs. It returns true if there were any, because their outcomes
// need another turn.
func (w *writer) turn() bool {
	w.due.Lock()
	due := slices.AppendSeq(slices.Collect(maps.Keys(w.outcomes)), maps.Keys(w.due.parts))
	clear(w.due.parts)
	w.due.Unlock()
	stored := w.drainEffects(due)
	for _, p := range due {
		w.bridge.reader.updateHolding(p)
	}
	w.bridge.opts.Members.Save(time.Now(), w.work.Members)
	w.bridge.reader.SetMembers(w.work.Members)
	w.node.Publish(w.work.Sends)
	w.outcomes = w.saver.store(&w.work, stored)
	w.work.Clear()
	w.storing = mesh.Release(w.storing)
	return len(w.outcomes) > 0
}

// drainEffects reports the state of the due partitions, and copies the state machine's effects into w.work, so that it can
// keep running while they are carried out. It returns the due partitions that this node still stores.
func (w *writer) drainEffects(due []*meshPartition) (stored []*bridgestate.Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range due {
		if !w.table.has(p) || !p.isStored() {
			continue
		}
		stored = append(stored, p.state)
		if w.awaitCommit(p); w.outcomes[p] != nil {
			w.machine.Resume(time.Now(), p.state)
		} else {
			w.machine.Report(time.Now(), p.state)
		}
	}
	w.machine.Drain(time.Now(), &w.work)
	mesh.LogStalls(w.bridge.opts.Log, w.work.Stalls)
	for _, s := range w.work.Skips {
		w.bridge.opts.Log.Warn("skipping records of a dafka producer that are no longer available", "topic", s.Subject, "producer", s.Address, "from", s.From, "to", s.To)
	}
	for _, s := range w.work.Retire {
		w.bridge.admission.queueSplit(partOf(s.Part), s.Split)
	}
	w.storing = w.backlog.Take(w.storing)
	return stored
}

// resume lets a partition take records again after a split, unless that has retired it.
func (w *writer) resume(p *meshPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.Resume(time.Now(), p.state)
	w.wake.Wake()
}

func (w *writer) lag() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.machine.Shortfall().Lag
}
