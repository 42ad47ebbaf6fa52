package commitlog

import (
	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/model"
)

// segmentSizes returns the size of each segment by its base offset.
func (l *Log) segmentSizes() gaps.Sizes {
	l.mu.Lock()
	defer l.mu.Unlock()
	sizes := make(gaps.Sizes, len(l.mu.segments))
	for _, s := range l.mu.segments {
		sizes[s.base] = s.size
	}
	return sizes
}

// segmentSize returns the size of the segment with a base offset, or -1 if there is none.
func (l *Log) segmentSize(base model.Offset) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.mu.segments[l.segmentIndexLocked(base)]; s.base == base {
		return s.size
	}
	return -1
}

// recordCompacted must precede an append of compacted batches; see [gaps.Stored.NoteFetch].
func (l *Log) recordCompacted(active *segment, in appendInfo) error {
	if in.gap {
		l.mu.Lock()
		l.mu.gapEnd = in.end
		l.mu.Unlock()
	}
	if l.state.Load().AllowsFetch(active.base, in.gap) {
		return nil
	}
	return l.updateState(func(s *state) { s.NoteFetch(active.base, in.gap) })
}

// forgetGaps notes when a stored recovery point covers all fetched gaps. The caller holds removal.
func (l *Log) forgetGaps(stored RecoveryPoint) {
	if !l.state.Load().AwaitsRecoveryPoint() {
		return
	}
	l.append.Lock()
	defer l.append.Unlock()
	if l.mu.generation == stored.Generation && l.mu.gapEnd <= stored.Offset {
		l.updateState((*state).NoteRecoveryPoint) // After a failure, recovery only accepts more gaps.
	}
}

// RemovedEnd returns the offset below which the log may lack tombstones and transaction markers. Compaction removed
// them, either here or on the replica that this log was fetched from. The records that those tombstones deleted are
// gone as well. RemovedEnd returns 0 if no tombstone or marker was removed.
//
// The offset is raised durably before a removal becomes visible. A value that is read after [Log.Read] therefore
// covers everything that the returned view lacks.
func (l *Log) RemovedEnd() model.Offset { return l.state.Load().RemovedEnd }

// SetRemovedEnd durably sets what [Log.RemovedEnd] returns.
func (l *Log) SetRemovedEnd(end model.Offset) error {
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	return l.wrap("store removed end", l.updateState(func(s *state) { s.RemovedEnd = end }))
}
