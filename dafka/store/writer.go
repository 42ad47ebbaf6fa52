package store

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
)

// maxBacklogBytes limits the bytes of messages that wait to be stored. The same amount may be being written.
const maxBacklogBytes = 32 << 20

// writer is the node that receives records. Its inlets pass them to the state machine, and run stores them and
// sends the resulting messages.
type writer struct {
	logs   *storelog.Logs
	reader *reader
	log    *slog.Logger
	node   *mesh.Node
	o      rfc46.WriterOptions

	mu      sync.Mutex
	machine *rfc46.Writer
	backlog *mesh.Backlog

	wake wake.Signal

	// Only the run goroutine uses the fields below.
	members *mesh.MembersFile
	work    rfc46.Work
	storing []*zmtp.Batch
	// rejectedLogged is the number of rejected messages when that was last logged, at rejectedLoggedAt.
	rejectedLogged   uint64
	rejectedLoggedAt time.Time
}

func newWriter(logs *storelog.Logs, r *reader, members *mesh.MembersFile, o rfc46.WriterOptions, log *slog.Logger) *writer {
	w := &writer{logs: logs, reader: r, members: members, log: log, wake: wake.NewSignal(), o: o, machine: rfc46.NewWriter(time.Now(), o)}
	r.SetMembers(w.machine.Members())
	w.backlog = mesh.NewBacklog(&w.mu, maxBacklogBytes)
	logs.Report(time.Now(), w.machine)
	logs.Watch(func(rfc46.Partition) { w.wake.Wake() })
	return w
}

func (w *writer) join(o mesh.Options) (err error) {
	o.Address, o.Publisher, o.Subscribed = w.o.Address, zmtp.XPub, w.subscribed
	o.Inlets = []mesh.Inlet{
		{Prefixes: rfc46.WriterPrefixes(o.Address), HighWater: o.HighWater, Receive: func(b *zmtp.Batch, from string) { w.receive(b, from, true) }},
		{Prefixes: rfc46.PublishedPrefixes(), HighWater: o.HighWater, Receive: func(b *zmtp.Batch, from string) { w.receive(b, from, false) }},
	}
	w.mu.Lock() // The first message must wait until node is set.
	defer w.mu.Unlock()
	w.node, err = mesh.Join(o)
	return err
}

// receive handles records, heads and messages from other stores. It blocks while the backlog is full.
func (w *writer) receive(b *zmtp.Batch, from string, urgent bool) {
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
		w.machine.Handle(now, &m, content, from)
	}
	if after, _ := w.machine.Pending(); after == before {
		b.Release()
	} else {
		w.backlog.Add(b)
	}
	w.wake.Wake()
}

func (w *writer) subscribed(prefix []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.Subscribed(time.Now(), prefix)
	w.wake.Wake()
}

// close unblocks receive.
func (w *writer) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog.Close()
}

func (w *writer) stats() (overLimit uint64, _ rfc46.Shortfall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.machine.OverLimit(), w.machine.Shortfall()
}

// run stores records until ctx ends, and then stores the backlog.
func (w *writer) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			for w.turn() {
			}
			return
		case <-w.wake:
		case <-timer.C:
		}
		for w.turn() {
		}
		w.mu.Lock()
		at := w.machine.Deadline()
		w.mu.Unlock()
		timer.Reset(time.Until(at))
	}
}

// turn reports the last write to the state machine, sends its messages and stores the new records. It returns true
// if it stored any, because their outcome needs another turn.
func (w *writer) turn() bool {
	w.drainEffects()
	w.members.Save(time.Now(), w.work.Members)
	w.reader.SetMembers(w.work.Members)
	w.node.Publish(w.work.Sends)
	w.logs.Forget(w.work.Forgotten)
	w.logs.Split(w.work.Splits)
	if len(w.work.Runs) > 0 {
		w.logs.Append(w.work.Runs)
	}
	w.work.Clear()
	w.storing = mesh.Release(w.storing)
	return len(w.work.Runs)+len(w.work.Splits) > 0
}

// drainEffects is the part of a turn that holds the lock. It copies the effects, because the state machine keeps
// running while they are performed.
func (w *writer) drainEffects() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.logs.Report(now, w.machine)
	w.machine.Tick(now)
	e := w.machine.Drain()
	w.work.CopyFrom(e)
	for _, s := range e.Skips {
		w.log.Warn("no reachable node has these records, continuing after them", "topic", s.Subject, "producer", s.Address, "from", s.From, "to", s.To)
	}
	w.storing = w.backlog.Take(w.storing)
	w.logPartitionLimitLocked(now)
}

// logPartitionLimitLocked logs that the partition limit is reached.
func (w *writer) logPartitionLimitLocked(now time.Time) {
	n := w.machine.OverLimit()
	if n == w.rejectedLogged || now.Sub(w.rejectedLoggedAt) < errorLogInterval {
		return
	}
	w.rejectedLogged, w.rejectedLoggedAt = n, now
	w.log.Error("partition limit reached, not storing records of new producers: set store/retention_ms, or give recurring producers a producer/dir",
		"partitions", w.machine.Partitions(), "messages", n)
}
