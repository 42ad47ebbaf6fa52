package partition

import (
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// logStart tracks the durability of the log start offset, which moves in memory first.
type logStart struct {
	durable model.Offset // After a restart, the log start offset is at least this.
	wanted  model.Offset // The highest log start offset that this follower has received from a leader.
}

// LogStartPersisted records that a log start offset has become durable.
func (p *Partition) LogStartPersisted(start model.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.start.durable = max(p.mu.start.durable, min(start, p.Start()))
}

// LogStartReplicated reports whether the followers that could be elected have durably moved their log start offset
// to start or beyond.
//
// It fails with ErrNotLeader or ErrOffline.
func (p *Partition) LogStartReplicated(start model.Offset) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkLeaderLocked(); err != nil {
		return false, err
	}
	return p.mu.replica.LogStartReplicated(start), nil
}

// advanceLogStartLocked raises the log start offset and asks the Disk to make it durable.
func (p *Partition) advanceLogStartLocked(start model.Offset, w *wakeList) error {
	p.mu.remote.deletedBelow = max(p.mu.remote.deletedBelow, start)
	if log := p.Log(); start > log.LogStart() {
		if err := log.SetLogStart(start); err != nil {
			return p.failLocked(err, w)
		}
		p.mu.producers.SetLogStart(start)
		p.mu.waiters.wakeFetches(w) // Readers that wait below the start get an error.
	}
	if s := &p.mu.start; start > max(s.wanted, s.durable) {
		s.wanted = start
		if w.afterUnlock == nil { // If afterUnlock is already set, the partition has just failed.
			w.afterUnlock = func() { p.Disk().LogStartMoved(p) }
		}
	}
	return nil
}

// truncatedStartLocked updates the tracked log start offsets after a truncation, which may have lowered the log start offset.
func (p *Partition) truncatedStartLocked() {
	s := &p.mu.start
	s.durable = min(s.durable, p.Start())
	s.wanted = s.durable
	p.mu.remote.deletedBelow = min(p.mu.remote.deletedBelow, p.Start())
}

// rewindToBatchLocked prepares an empty follower for the leader's first batch, if the leader's log start offset lies
// inside that batch. Batches are stored whole, so the follower's log restarts at the batch's base offset. The caller
// restores the log start offset after the append.
func (p *Partition) rewindToBatchLocked(batches []byte) (rewound bool, err error) {
	log := p.Log()
	first, _, err := record.Next(batches)
	end := log.End()
	endsInsideBatch := err == nil && first.BaseOffset() < end && end < first.End()
	if !endsInsideBatch || log.Start() != end {
		return false, nil
	}
	if err := log.TruncateFullyAndStartAt(first.BaseOffset(), commitlog.ReasonSuperseded); err != nil {
		return false, err
	}
	return true, p.afterTruncationLocked(nil)
}

// restoreStartLocked raises the log start offset again after rewindToBatchLocked. That hides the deleted records at the
// start of the first batch.
func (p *Partition) restoreStartLocked(start model.Offset, w *wakeList) error {
	if p.Log().End() < start { // The append failed; the next fetch starts over.
		return nil
	}
	p.mu.replica.Handle(isr.LeaderHighWatermark{Offset: start})
	p.refreshCommittedLocked()
	return p.advanceLogStartLocked(start, w)
}
