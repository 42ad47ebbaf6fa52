package bridge

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// history has the epochs of a stored partition, including those of its deleted records. It is written ahead of the log, and only
// when the epoch changes or records are skipped. So it describes the log only after [endingAt].
type history struct {
	load    sync.Once
	current atomic.Pointer[historyState] // Nil until it is loaded.
	// found is what the metadata had when this node began to lead. The [historySaver] counts its Serial up.
	found metadata.DafkaHistory
}

// historyState is immutable.
type historyState struct {
	epochs  rfc46.History
	last    rfc46.EpochID // Records of this epoch need no change of the history.
	isSaved bool
}

func (h *history) set(epochs rfc46.History, isSaved bool) {
	h.current.Store(&historyState{epochs, lastEpochOf(epochs), isSaved})
}

func lastEpochOf(h rfc46.History) rfc46.EpochID { return h.IDAt(h.End() - 1) }

func isSameEpoch(a, b rfc46.EpochID) bool { return a == b || a.Is(b) }

func textOf(h rfc46.History) string {
	text, _ := h.MarshalText() // It never fails.
	return string(text)
}

// endingAt returns a copy of h for a log end offset. It extends the last epoch, or cuts off what was never appended.
func endingAt(h rfc46.History, end uint64) (cut rfc46.History) {
	if end > h.End() {
		return slices.Clone(h).Add(rfc46.Epoch{ID: lastEpochOf(h)}, end-1)
	}
	for _, s := range h {
		if s.To >= end {
			s.To, s.IsLeaf = end, s.Epoch != 0
		}
		if s.From < end {
			cut = append(cut, s)
		}
	}
	return cut
}

// withUnknown covers the records from the end of h up to an offset with the stretch of epoch 0. It may modify h.
func withUnknown(h rfc46.History, end uint64) rfc46.History {
	if from := h.End(); from < end {
		return h.OrBefore(end).Add(rfc46.Epoch{}, from).Add(rfc46.Epoch{}, end-1)
	}
	return h
}

func (p *meshPartition) logEnd() uint64 { return max(p.first, uint64(p.replica.End())) }

// loadHistory returns the history of a stored partition. The first call reads the log's last record, because an older release
// may have appended without saving the history.
func (p *meshPartition) loadHistory() *historyState {
	p.history.load.Do(func() {
		var h rfc46.History
		if h.UnmarshalText([]byte(p.history.found.Epochs)) != nil {
			h = nil
		}
		end := p.logEnd()
		if end == 0 {
			p.history.set(h, true)
			return
		}
		switch e, err := p.findEpoch(end - 1); {
		case err != nil, e.ID == 0 && p.isDeleted(end-1), isSameEpoch(e.ID, endingAt(h, end).IDAt(end-1)):
			p.history.set(h, true)
		case e.ID == 0:
			p.history.set(withUnknown(h, end), false)
		default:
			p.history.set(withUnknown(endingAt(h, min(h.End(), e.Base)), e.Base).Extend(e, end), false)
		}
	})
	return p.history.current.Load()
}

// isDeleted reports whether a record precedes those in the partition's log.
func (p *meshPartition) isDeleted(sequence uint64) bool {
	return sequence < max(p.first, uint64(p.replica.Log().Start()))
}

// historyWith returns the history that the partition has once the runs are appended.
func (p *meshPartition) historyWith(runs []rfc46.Run) rfc46.History {
	end := p.logEnd()
	h := endingAt(p.loadHistory().epochs, end)
	for _, r := range runs {
		switch e := r.Epoch; {
		case r.End() <= end:
			continue
		case e.ID == 0:
			h = h.Add(e, max(r.First, end)).Add(e, r.End()-1)
		default:
			e.Base = max(e.Base, end) // If the append fails, endingAt must leave nothing of this epoch.
			h = h.OrBefore(end).Extend(e, r.End())
		}
		end = r.End()
	}
	return h
}

// changesHistory reports whether the history must be saved before runs are appended.
func (p *meshPartition) changesHistory(runs ...rfc46.Run) bool {
	end, last := p.logEnd(), p.loadHistory().last
	for _, r := range runs {
		if r.End() > end && (!isSameEpoch(r.Epoch.ID, last) || len(r.GapAfter(end, last))+len(p.skippedIn(end, r.End())) > 0) {
			return true
		}
		end = max(end, r.End())
	}
	return false
}

// rememberedEpoch returns the epoch of a record that need not be in the log, or 0. It does not load the history.
func (p *meshPartition) rememberedEpoch(sequence uint64) rfc46.EpochID {
	switch h := p.history.current.Load(); {
	case sequence+1 == p.first && p.parent != 0:
		return p.parent
	case h == nil:
		return 0
	default:
		return h.epochs.IDAt(min(sequence, h.epochs.End()-1))
	}
}
