package bridgestate

import (
	"cmp"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// skipTimeout is how long to wait for another source of expired records. A topic's gaps cannot be filled later, so it is
// longer than a store's restart.
const skipTimeout = 30 * time.Second

// Writer is an [rfc46.Writer] whose logs are Kafka partitions. Those only append, may have deleted any record, and come and go
// with the node's leaderships.
type Writer struct {
	*rfc46.Writer
	stored  stored
	last    *Partition   // That of the last message.
	removed []*Partition // Since the last Drain.
}

// Work is a copy of a writer's effects, so that the state machine can continue while they are carried out. Its memory is reused.
// The driver saves Members, publishes Sends, has the partitions in Retire retired, and passes the rest to [Saver.Plan].
type Work struct {
	rfc46.Work
	Appends []Append // The Runs with their partitions.
	Retire  []Split
	Skips   []rfc46.Skip
	Stalls  []rfc46.Stall

	removed []*Partition
}

// Split is a partition to retire. It takes no records until the driver removes it, or calls [Writer.Resume].
type Split struct {
	Part *Partition
	rfc46.Split
}

// NewWriter returns a writer without partitions. It sets the options that describe the log.
func NewWriter(now time.Time, o rfc46.WriterOptions) *Writer {
	w := &Writer{stored: stored{}}
	o.AppendsOnly, o.Log, o.History = true, w.stored, w.stored.history
	o.SkipTimeout, o.GapTimeout = skipTimeout, cmp.Or(o.GapTimeout, rfc46.Forever)
	w.Writer = rfc46.NewWriter(now, o)
	return w
}

// Add begins to store a current partition, from its high watermark on.
func (w *Writer) Add(now time.Time, p *Partition) {
	w.stored[p.Partition] = p
	w.Report(now, p)
	w.RequestHeads(now) // A store may have records that the last leader did not get.
}

// Remove ends the storing of a partition, and drops its records that are not appended yet.
func (w *Writer) Remove(p *Partition) {
	w.Forget(p.Partition)
	delete(w.stored, p.Partition)
	w.last, w.removed = nil, append(w.removed, p)
}

// Report lets the writer acknowledge what is committed. The driver calls it after appends, and when the high watermark rises.
func (w *Writer) Report(now time.Time, p *Partition) {
	committed, ok := p.Log.Committed()
	if !ok || w.stored[p.Partition] != p {
		return
	}
	end := max(p.First, committed)
	h := rfc46.Holding{End: end, Gaps: p.dueIn(0, end)}
	if p.hasEpochs {
		h.Tips = TipsOf(rfc46.Span(0, end), p.epochAt)
	}
	w.Stored(now, p.Partition, h)
}

// Resume continues a partition from its high watermark, after its records were dropped or a split has left it in place.
func (w *Writer) Resume(now time.Time, p *Partition) {
	if w.stored[p.Partition] == p {
		w.Report(now, p)
		w.AppendFailed(now, p.Partition)
	}
}

// Handle is [rfc46.Writer.Handle], but ignores a message about a partition that the writer does not store, and then reports false.
func (w *Writer) Handle(now time.Time, m *rfc46.Message, content []byte, from string) bool {
	if m.Kind != rfc46.StoreHello && m.Kind != rfc46.HeadsEnd && m.Kind != rfc46.Stores {
		p := w.find(m)
		if p == nil {
			return false
		}
		if m.Epoch.ID != 0 && !p.hasEpochs {
			p.hasEpochs = true
			w.Report(now, p)
		}
	}
	w.Writer.Handle(now, m, content, from)
	return true
}

func (w *Writer) find(m *rfc46.Message) *Partition {
	if p := w.last; p == nil || string(m.Address) != p.Address || string(m.Subject) != p.Subject {
		w.last = w.stored[rfc46.Partition{Subject: string(m.Subject), Address: string(m.Address)}]
	}
	return w.last
}

// Drain runs the timers that are due, and moves the pending effects to work.
func (w *Writer) Drain(now time.Time, work *Work) {
	w.Tick(now)
	e := w.Writer.Drain()
	work.CopyFrom(e)
	work.Skips, work.Stalls = append(work.Skips[:0], e.Skips...), e.Stalls
	work.Retire, work.Appends, work.removed, w.removed = nil, work.Appends[:0], w.removed, nil
	for _, r := range work.Runs {
		work.Appends = append(work.Appends, Append{w.stored[r.Partition], r})
	}
	for _, s := range work.Splits {
		if work.hasRemoved(s.Partition) { // The split may be about the partition that the address had before.
			w.AppendFailed(now, s.Partition)
		} else {
			work.Retire = append(work.Retire, Split{w.stored[s.Partition], s})
		}
	}
}

func (w *Work) hasRemoved(of rfc46.Partition) bool {
	return slices.ContainsFunc(w.removed, func(p *Partition) bool { return p.Partition == of })
}

// stored is the [rfc46.Log] of a writer. Of the prefixes, it has only the last record. The holding of a log whose records are all
// deleted has the last one too.
type stored map[rfc46.Partition]*Partition

// Holding implements [rfc46.Log].
func (s stored) Holding(of rfc46.Partition) rfc46.Holding {
	p := s[of]
	h := p.Holding()
	if h.Start > 0 && (h.Start == p.First || h.Start == h.End) && p.epochAt(h.Start-1).ID != 0 {
		h.Start--
	}
	h.Tips = TipsOf(h.Held(), p.epochAt)
	return h
}

// EpochAt implements [rfc46.Log].
func (s stored) EpochAt(of rfc46.Partition, sequence uint64) rfc46.Epoch {
	return s[of].epochAt(sequence)
}

func (s stored) history(of rfc46.Partition) rfc46.History { return s[of].History() }
