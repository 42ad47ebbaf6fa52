package bridgestate

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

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

// CheckHistory compares the history of a current partition with the log's last record, because an older release may have appended
// without saving it. Only the first call reads. Other methods call it when they must, so a driver only chooses a better moment.
func (p *Partition) CheckHistory() {
	m := p.memory.Load()
	if m.isChecked {
		return
	}
	h, isChanged := p.completed(m.epochs)
	p.update(func(m *Memory) {
		if !m.isChecked { // Otherwise another goroutine was faster, and appends may have followed.
			m.epochs, m.isChecked, m.isUnsaved = h, true, isChanged
		}
	})
}

// completed returns a history that ends with the epoch of the log's last record, and whether that differs from h.
func (p *Partition) completed(h rfc46.History) (_ rfc46.History, isChanged bool) {
	start, end := p.bounds()
	if end == 0 {
		return h, false
	}
	switch e, err := p.Log.EpochAt(end - 1); {
	case err != nil, start == end, isSameEpoch(e.ID, endingAt(h, end).IDAt(end-1)):
		return h, false
	case e.ID == 0:
		return withUnknown(slices.Clone(h), end), true
	default:
		return withUnknown(endingAt(h, min(h.End(), e.Base)), e.Base).Extend(e, end), true
	}
}

func (p *Partition) epochs() rfc46.History {
	p.CheckHistory()
	return p.memory.Load().epochs
}

// History returns the epochs of the records that the log has, or has had.
func (p *Partition) History() rfc46.History { return endingAt(p.epochs(), p.end()) }

// historyWith returns the history that the partition has once the runs are appended.
func (p *Partition) historyWith(runs []rfc46.Run) rfc46.History {
	end := p.end()
	h := endingAt(p.epochs(), end)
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

// changesHistory reports whether the history must be saved before runs are appended to a log that ends at an offset.
func (p *Partition) changesHistory(end uint64, runs ...rfc46.Run) bool {
	last := lastEpochOf(p.epochs())
	for _, r := range runs {
		if r.End() > end && (!isSameEpoch(r.Epoch.ID, last) || len(r.GapAfter(end, last))+len(p.dueIn(end, r.End())) > 0) {
			return true
		}
		end = max(end, r.End())
	}
	return false
}

// RememberedEpoch returns the epoch of a record that need not be in the log, or 0. It does not read the log.
func (p *Partition) RememberedEpoch(sequence uint64) rfc46.EpochID {
	switch m := p.memory.Load(); {
	case sequence+1 == p.First && p.Parent != 0:
		return p.Parent
	case !m.isChecked:
		return 0
	default:
		return m.epochs.IDAt(min(sequence, m.epochs.End()-1))
	}
}

// epochAt returns the epoch of a record, or the zero Epoch. The records before the log's first have only an ID.
func (p *Partition) epochAt(sequence uint64) rfc46.Epoch {
	if start, _ := p.bounds(); sequence < start {
		p.CheckHistory()
		return rfc46.Epoch{ID: p.RememberedEpoch(sequence)}
	}
	e, _ := p.Log.EpochAt(sequence) // The zero Epoch contradicts no other, and a fetch of the record reports the damage.
	return e
}
