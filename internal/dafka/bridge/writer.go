package bridge

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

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
	bridge *Bridge
	node   *mesh.Node
	opts   rfc46.WriterOptions

	mu         sync.Mutex
	table      *table
	generation int // Number of times the state machine was rebuilt.
	machine    *rfc46.Writer
	last       *meshPartition // Partition of the last message.
	backlog    *mesh.Backlog

	wake wake.Signal

	// Only the run goroutine uses the fields below.
	work           rfc46.Work
	storing        []*zmtp.Batch
	workTable      *table // The table that work.Runs belong to.
	workGeneration int    // The value of generation when work.Runs were drained.
	appender       appender
}

func newWriter(b *Bridge, address, reader string) *writer {
	w := &writer{bridge: b, table: &table{}, wake: wake.NewSignal(), opts: rfc46.WriterOptions{Address: address, Reader: reader}}
	w.backlog = mesh.NewBacklog(&w.mu, maxBacklogBytes)
	w.machine = rfc46.NewWriter(time.Now(), w.opts, nil, nil)
	w.appender = newAppender(b)
	return w
}

func (w *writer) join(o mesh.Options) (err error) {
	o.Address, o.Publisher, o.Subscribed = w.opts.Address, zmtp.XPub, w.subscribed
	o.Inlets = []mesh.Inlet{
		{Prefixes: rfc46.WriterPrefixes(o.Address), HighWater: o.HighWater, Receive: func(b *zmtp.Batch, from string) { w.receive(b, from, true) }},
		{Prefixes: rfc46.PublishedPrefixes(), HighWater: o.HighWater, Receive: func(b *zmtp.Batch, from string) { w.receive(b, from, false) }},
	}
	w.mu.Lock() // Hold the lock so that no received batch is handled before node is set.
	defer w.mu.Unlock()
	w.node, err = mesh.Join(o)
	return err
}

// applyTable applies a new table. If partitions were removed or replaced, the state machine is rebuilt from the logs,
// and the records it had buffered are fetched again.
func (w *writer) applyTable(t *table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	begins := len(w.table.parts) == 0 // The first table's partitions may already have records.
	w.table, w.last = t, nil
	if !t.rebuilt && !begins {
		return
	}
	var has []rfc46.Partition
	var ends []uint64
	for _, p := range t.parts {
		if p.published || p.replica == nil {
			continue
		}
		_, end := p.offsetRange()
		has, ends = append(has, p.Partition), append(ends, end)
	}
	w.generation++
	w.machine = rfc46.NewWriter(time.Now(), w.opts, has, ends)
	w.backlog.Drop()
	w.wake.Wake()
}

// stores reports whether the writer stores the records of p.
func (w *writer) stores(p *meshPartition) bool { return !p.published && p.replica != nil }

// receive handles records, heads and messages from other stores. It blocks while the backlog is full and until the
// admission of new producers is decided.
func (w *writer) receive(b *zmtp.Batch, from string, urgent bool) {
	if newProducers := w.newProducers(b); len(newProducers) > 0 {
		w.bridge.admission.wait(newProducers)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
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
		if w.admittedLocked(&m) {
			w.machine.Handle(now, &m, content, from)
		}
	}
	if after, _ := w.machine.Pending(); after == before {
		b.Release()
	} else {
		w.backlog.Add(b)
	}
	w.wake.Wake()
}

// newProducers returns the producers in a batch that are neither admitted nor rejected. Adjacent messages usually
// differ only in their sequence numbers, and are then examined once.
func (w *writer) newProducers(b *zmtp.Batch) (all []rfc46.Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	const sequence = 8 // The sequence number takes the last eight bytes.
	var m rfc46.Message
	var last []byte
	for _, frames := range b.Messages {
		first := frames[0]
		if len(first) == len(last) && len(first) > sequence && bytes.Equal(first[:len(first)-sequence], last[:len(last)-sequence]) {
			continue
		}
		if _, err := m.ParseFrames(frames); err != nil || !refersToPartition(m.Kind) {
			continue
		}
		last = first
		if w.knownLocked(&m) != nil {
			continue
		}
		p := rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}
		if !slices.Contains(all, p) && !w.bridge.admission.isRejected(p) {
			all = append(all, p)
		}
	}
	return all
}

// refersToPartition reports whether messages of kind k refer to a partition.
func refersToPartition(k rfc46.Kind) bool {
	switch k {
	case rfc46.Record, rfc46.Head, rfc46.DirectRecord, rfc46.DirectHead:
		return true
	}
	return false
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

// admittedLocked reports whether the state machine should see m. It filters out producers that have no partition
// here.
func (w *writer) admittedLocked(m *rfc46.Message) bool {
	if !refersToPartition(m.Kind) {
		return true
	}
	p := w.knownLocked(m)
	if p == nil {
		w.bridge.rejected.Add(1)
		return false
	}
	return w.stores(p)
}

func (w *writer) subscribed(prefix []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.Subscribed(prefix)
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
		for w.turn(ctx) && ctx.Err() == nil {
		}
		w.mu.Lock()
		at := w.machine.Deadline()
		w.mu.Unlock()
		timer.Reset(time.Until(at))
	}
}

// turn sends the state machine's messages, stores its runs, and reports the outcomes back to the state machine. It
// returns true if there were any runs, because storing them produces more messages to send.
func (w *writer) turn(ctx context.Context) bool {
	w.drainEffects()
	w.node.Publish(w.work.Sends)
	outcomes := w.appender.appendRuns(ctx, w.workTable, w.work.Runs)
	w.reportOutcomes(outcomes)
	w.work.Clear()
	w.storing = mesh.Release(w.storing)
	return len(outcomes) > 0
}

// drainEffects copies the state machine's effects into w.work. The copy lets the state machine keep running while
// the effects are carried out.
func (w *writer) drainEffects() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.Tick(time.Now())
	e := w.machine.Drain()
	w.work.CopyFrom(e)
	for _, s := range e.Skips {
		w.bridge.opts.Log.Warn("skipping records of a dafka producer that are no longer available", "topic", s.Subject, "producer", s.Address, "from", s.From, "to", s.To)
	}
	w.storing = w.backlog.Take(w.storing)
	w.workTable, w.workGeneration = w.table, w.generation
}

// reportOutcomes reports outcomes to the reader, and to the state machine unless it has been rebuilt since.
func (w *writer) reportOutcomes(outcomes []outcome) {
	w.mu.Lock()
	if w.generation == w.workGeneration {
		now := time.Now()
		for _, o := range outcomes {
			if o.err != nil {
				w.machine.AppendFailed(now, o.number, o.end)
			}
			w.machine.Stored(o.number, o.committed)
		}
	}
	w.mu.Unlock()
	for _, o := range outcomes {
		if o.part != nil {
			w.bridge.reader.updateRange(o.part)
		}
	}
}
