package storelog

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
)

// Other nodes stop waiting for the records that a store has deleted, so the store must say of which branch those were. Its first
// record tells that, unless the record arrived after the deletion and is not known to follow the deleted ones. Such a record is
// unlinked, and begins a log whose manifest entry says so. For a partition without a first record, the manifest has the epoch.

// isUnlinked reports whether a run would become the partition's first record without being known to follow the deleted ones.
func (l *Logs) isUnlinked(r *rfc46.Run) bool {
	if r.Epoch.ID == 0 || r.First == 0 {
		return false
	}
	before, h := r.Epoch.IDAt(r.First-1), l.Holding(r.Partition)
	if r.First == h.Start && before.Is(h.Deleted) {
		return false
	}
	return before != 0 && !before.Is(r.Deleted) && (r.First == h.Start || l.beginsPartition(r))
}

// beginsPartition reports whether all records before a run count as deleted. A store that has earlier records keeps them, whatever
// another store's retention has done.
func (l *Logs) beginsPartition(r *rfc46.Run) bool {
	h := l.Holding(r.Partition)
	return r.FollowsExpired && len(h.Held().Within(rfc46.Span(0, r.First))) == 0
}

// deletedEpochLocked returns [rfc46.Holding.Deleted] for a new holding. It reports false if it needs the epoch of the first record.
func (p *Partition) deletedEpochLocked(h *rfc46.Holding, read map[uint64]rfc46.Epoch) (rfc46.EpochID, bool) {
	was := p.holding.Load()
	switch {
	case h.Start == 0:
		return 0, true
	case h.Start == was.Start && (hasFirst(was) || !hasFirst(h) && was.Deleted != 0):
		return was.Deleted, true
	case !hasFirst(h):
		e, _ := p.knownEpochLocked(h.Start-1, nil)
		for _, x := range p.mu.pieces {
			if e.ID == 0 && x.deleted.Last+1 == h.Start {
				e = x.deleted.Epoch
			}
		}
		return e.ID, true
	case len(h.Tips) == 0, slices.ContainsFunc(p.mu.pieces, func(x *piece) bool { return x.unlinked == model.Offset(h.Start) }):
		return 0, true
	}
	e, ok := read[h.Start]
	return e.IDAt(h.Start - 1), ok
}

// saveDeletedEpoch is called after retention has deleted records.
func (l *Logs) saveDeletedEpoch(p *Partition) error {
	h := p.Holding()
	if hasFirst(&h) || h.Deleted == 0 {
		return nil
	}
	return l.assignNumbers([]*entry{{Partition: p.Partition, deleted: rfc46.Tip{Epoch: rfc46.Epoch{ID: h.Deleted}, Last: h.Start - 1}}})
}

// hasFirst reports whether the store has the first record that retention has not deleted.
func hasFirst(h *rfc46.Holding) bool {
	return h.Start < h.End && (len(h.Gaps) == 0 || h.Gaps[0].From > h.Start)
}
