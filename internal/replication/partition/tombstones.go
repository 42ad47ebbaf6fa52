package partition

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
)

// Compaction removes a tombstone or transaction marker after delete.retention.ms. A replica that has not fetched the
// tombstone by then never will. It would keep the deleted record, and serve it if it became the leader.
//
// Each log therefore stores its "removed end" (commitlog.Log.RemovedEnd): the offset below which it may lack
// tombstones. The response to every fetch from a lower offset carries the removed end. A follower that may have
// missed a tombstone discards its log and replicates from the start. This needs no coordination and no clock, and a
// replica that is down does not hold up compaction.

// ErrMissedTombstones reports that the source of a fetch has removed tombstones or transaction
// markers that this replica never received, so that it cannot continue from there.
var ErrMissedTombstones = errors.New("partition: tombstones were removed before this replica fetched them")

// checkSourceTombstones decides whether a log can continue with batches from a source that may lack tombstones below
// sourceEnd. It also adjusts the log's own removed end.
//
// A log that was filled from such a source is consistent, because it never received the records that the missing
// tombstones deleted. It becomes stale only if the source has removed more tombstones since.
func checkSourceTombstones(log *commitlog.Log, sourceEnd model.Offset) (ok bool, err error) {
	own, end := log.RemovedEnd(), log.End()
	switch {
	case max(own, sourceEnd) <= end || own == sourceEnd:
		return true, nil
	case election.MissedTombstones(end, own, sourceEnd) && log.Size() > 0:
		return false, nil
	}
	return true, log.SetRemovedEnd(max(end, sourceEnd))
}

// CheckLeaderTombstones is called before [Partition.Replicate] with the removed end and the log start
// offset in the leader's response. If this replica may have missed tombstones, it empties the
// log and reports true; the caller drops the response and fetches again. A member of the ISR
// keeps its log and gets ErrMissedTombstones until the leader has removed it from the ISR.
func (p *Partition) CheckLeaderTombstones(at Position, removedEnd, leaderStart model.Offset) (emptied bool, err error) {
	log := p.Log()
	if at.End != log.End() {
		return false, nil // The response is stale, so Replicate will ignore its batches.
	}
	if ok, err := checkSourceTombstones(log, removedEnd); ok || err != nil {
		return false, err
	}
	if p.IsInSync() { // It could be elected while its log is empty.
		return false, ErrMissedTombstones
	}
	return true, p.truncate(at, func(log *commitlog.Log) error {
		return log.TruncateFullyAndStartAt(leaderStart, commitlog.ReasonSuperseded)
	})
}

// CheckPredecessorTombstones is CheckLeaderTombstones for [Partition.ReplicateFromPredecessor]. Replicas remove tombstones at
// different times, so the compacted part of a log is fetched from the leader only.
func (p *Partition) CheckPredecessorTombstones(at Position, removedEnd model.Offset) error {
	if max(p.Log().RemovedEnd(), removedEnd) > at.End {
		return ErrMissedTombstones
	}
	return nil
}

// restartIfStale restarts a future replica that may have missed tombstones. A move between log directories may have
// been interrupted for a long time.
func (f *Future) restartIfStale(from *commitlog.Log) (restarted bool, err error) {
	if ok, err := checkSourceTombstones(f.log, from.RemovedEnd()); ok || err != nil {
		return false, err
	}
	f.producers = producerstate.New(producerstate.Options{})
	return true, f.log.TruncateFullyAndStartAt(from.Start(), commitlog.ReasonSuperseded)
}

// removedEndFor returns the removed end if a follower's fetch offset is below it, and 0 otherwise. The removed end may
// make the follower discard its log. While this log is damaged, removedEndFor therefore returns an error instead: the
// follower may have the last intact copy.
func (p *Partition) removedEndFor(from model.Offset) (model.Offset, error) {
	log := p.Log()
	end := log.RemovedEnd()
	if end <= from {
		return 0, nil
	}
	if len(log.Damaged()) > 0 {
		return 0, fmt.Errorf("%w: %s waits for a repair", commitlog.ErrDamaged, p.name)
	}
	return end, nil
}

// catchUp is the progress of a follower that is below the high watermark.
type catchUp struct {
	offset model.Offset
	since  time.Time
}

// recordCatchUp records the fetch offset of a follower of a compacted partition.
func (p *Partition) recordCatchUp(w *ReadRequest, s State) {
	if !p.Config().Compact {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch was, known := p.mu.catchUps[w.Follower.ID]; {
	case w.From >= s.HighWatermark:
		delete(p.mu.catchUps, w.Follower.ID)
	case !known || was.offset != w.From:
		if p.mu.catchUps == nil {
			p.mu.catchUps = map[model.NodeID]catchUp{}
		}
		p.mu.catchUps[w.Follower.ID] = catchUp{w.From, w.Now}
	}
}

// tombstoneRemovalLimit returns the offset from which the cleaner keeps tombstones for followers that are catching
// up. Without this limit, a follower that needs longer than one compaction pass would start over forever. A follower
// that has not advanced for replica.lag.time.max.ms is ignored.
func (p *Partition) tombstoneRemovalLimit(now time.Time) model.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	limit := model.Offset(math.MaxInt64)
	for _, c := range p.mu.catchUps {
		if now.Sub(c.since) <= p.maxLag {
			limit = min(limit, c.offset)
		}
	}
	return limit
}
