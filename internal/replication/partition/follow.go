package partition

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrNotFollower says that this replica leads, or that there is no leader to copy.
var ErrNotFollower = errors.New("partition: not a follower")

// Position is where a follower stands: what it tells its leader when it asks for
// more.
type Position struct {
	Leader model.NodeID
	Epoch  model.Epoch // The leader's: what is answered counts in it only.
	// LastEpoch is that of the last record, or NoEpoch: the leader compares.
	LastEpoch model.Epoch
	Start     model.Offset // First offset that exists.
	Synced    model.Offset // What is before it is on disk.
	End       model.Offset // Here it goes on.
	// DurableStart is the log start offset that survives a crash. KeepingStart says that it is
	// about to rise.
	DurableStart model.Offset
	KeepingStart bool
}

// Progress is how far a leader is, as its answers say.
type Progress struct {
	Committed model.Offset // High watermark.
	Start     model.Offset // First offset that exists.
}

// Position returns where this follower stands.
//
// ErrNotFollower, ErrOffline.
func (p *Partition) Position() (Position, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.Log()
	at := Position{
		Leader: p.mu.replica.Leader(), Epoch: p.mu.replica.Epoch(),
		Start: log.Start(), Synced: log.SyncedEnd(), End: log.End(),
		DurableStart: p.mu.start.durable, KeepingStart: p.mu.start.wanted > p.mu.start.durable,
	}
	err := p.followsLocked(at.Epoch)
	if err == nil {
		at.LastEpoch, err = log.EpochAt(at.End - 1)
	}
	return at, err
}

// IsInSync reports whether this replica is in sync, as far as it knows.
func (p *Partition) IsInSync() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.replica.InSync()
}

// followsLocked says whether this replica follows the leader of an epoch.
func (p *Partition) followsLocked(epoch model.Epoch) error {
	switch {
	case p.mu.failed != nil:
		return p.mu.failed
	case p.mu.closed || p.mu.replica.Leads() || p.mu.replica.Leader() == model.NoNode:
		return ErrNotFollower
	}
	return p.checkEpochLocked(epoch)
}

// Replicate takes what the leader answered to a question that was asked at a
// position: batches, the last of which may be cut, and how far the leader is. Batches
// that do not belong at the end of the log any more are left out; how far the leader
// is counts all the same.
//
// ErrFencedEpoch, ErrNotFollower: the answer is void. ErrDiskFull, ErrOffline,
// [record.ErrCorrupt]: not all was appended.
func (p *Partition) Replicate(at Position, batches []byte, leader Progress, now time.Time) error {
	return p.take(at, batches, now, p.followsLocked, func(w *woken) error {
		p.mu.aligned = at.Epoch // Else the leader would have said so.
		p.mu.integrity.set(p.mu.integrity.lost, model.NoEpoch)
		return p.learnLocked(leader, w)
	})
}

// take appends batches that were asked for at a position, if they still belong there, and
// then has learn do the rest. may says, under the lock as learn, whether the answer counts.
func (p *Partition) take(at Position, batches []byte, now time.Time, may func(model.Epoch) error, learn func(*woken) error) error {
	batches, newest, err := intact(batches)
	if err != nil {
		return fmt.Errorf("partition: copy %s: %w", p.ID, err)
	}
	home := p.Home()
	home.Space(p.config.Load(), len(batches), p.IsInSync())
	defer home.Wrote(len(batches))
	var w woken
	p.mu.Lock()
	home = p.Home() // It may have moved.
	err = may(at.Epoch)
	if err == nil && newest > at.Epoch {
		// Who gave them was cut, and has grown again, between his word and his bytes.
		err = fmt.Errorf("%w: records of epoch %d", ErrUnknownEpoch, newest)
	}
	var dirty, grown bool
	if err == nil && len(batches) > 0 && at.End == p.Log().End() {
		err = p.copyLocked(batches, now, &w)
		dirty, grown = p.markDirtyLocked(), !p.mu.grown
		p.mu.grown = true
	}
	if err == nil || errors.Is(err, ErrDiskFull) { // A full follower still has to learn of deletions.
		err = cmp.Or(learn(&w), err)
	}
	p.mu.Unlock()
	w.wake()
	if grown {
		home.Grown(p)
	}
	if dirty {
		home.Dirty(p)
	}
	return err
}

// intact returns the whole batches that an answer begins with, after looking at
// their checksums, and the newest epoch of them. The last one may be cut, where the leader
// sends so many bytes.
func intact(b []byte) (whole []byte, newest model.Epoch, err error) {
	n := 0
	newest = model.NoEpoch
	for rest := b; len(rest) > 0; {
		batch, tail, err := record.Next(rest)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err != nil {
			return nil, newest, err
		}
		if !record.IsOld(rest) {
			if batch.CRC() != batch.ComputeCRC() {
				return nil, newest, fmt.Errorf("%w: checksum of the batch at %d", record.ErrCorrupt, batch.BaseOffset())
			}
			newest = max(newest, batch.LeaderEpoch())
		}
		n, rest = len(b)-len(tail), tail
	}
	whole, err = record.UpgradeAll(b[:n])
	return whole, newest, err
}

// copyLocked appends the leader's batches, or some of them if the disk gets full.
func (p *Partition) copyLocked(b []byte, now time.Time, w *woken) error {
	if p.Home().Full() {
		return ErrDiskFull
	}
	log := p.Log()
	start := log.Start()
	rewound, err := p.rewindToBatchLocked(b)
	if err != nil {
		return p.appendFailedLocked(err, w)
	}
	from := log.End()
	err = appendCopied(log, p.mu.producers, p.config.Load(), b)
	if end := log.End(); end > from {
		p.grewLocked(end, int64(len(b)), int64(end-from), now, w)
	}
	if rewound {
		err = cmp.Or(p.restoreStartLocked(start, w), err)
	}
	if err != nil {
		return p.appendFailedLocked(err, w)
	}
	return nil
}

// learnLocked notes how far the leader is.
func (p *Partition) learnLocked(leader Progress, w *woken) error {
	if p.mu.replica.Handle(isr.Learned{Committed: leader.Committed}) {
		p.releaseLocked(w)
	}
	return p.followStartLocked(min(leader.Start, p.mu.replica.Committed()), w)
}

// Diverged takes the leader's answer that its log is another than this one was at a
// position: the newest epoch of the leader that is not above the last one here, and
// where it ends there. What follows in this log is cut off, and the follower asks
// again; more may have to go.
//
// ErrFencedEpoch, ErrNotFollower, ErrOffline, ErrLeaderLacksCommitted.
func (p *Partition) Diverged(at Position, leader EpochEnd) error {
	return p.cut(at, func(log *commitlog.Log) error {
		to, err := sharedEnd(log, leader)
		if err != nil || to >= log.End() {
			return err
		}
		// A leader that replicated a compacted log knows no epoch whose records were all removed. It lacks
		// nothing as long as its next epoch begins above the committed records.
		differs := to
		if p.Config().Compact {
			differs = max(to, leader.End)
		}
		if err := p.checkTruncationLocked(differs); err != nil {
			return err
		}
		return log.Truncate(to)
	})
}

// RestartAt empties the log and lets it go on at an offset, because the leader has
// deleted what would come next at a position.
//
// ErrFencedEpoch, ErrNotFollower, ErrOffline, ErrLeaderLacksCommitted.
func (p *Partition) RestartAt(at Position, start model.Offset) error {
	return p.cut(at, func(log *commitlog.Log) error {
		if err := p.checkTruncationLocked(start); err != nil {
			return err
		}
		return log.TruncateFullyAndStartAt(start)
	})
}

// cut truncates a log that still ends as it did at a position: else the answer is of
// yesterday, and what has come since is good.
func (p *Partition) cut(at Position, truncate func(*commitlog.Log) error) error {
	var w woken
	defer w.wake()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.followsLocked(at.Epoch); err != nil {
		return err
	}
	log := p.Log()
	switch last, err := log.EpochAt(log.End() - 1); {
	case err != nil:
		return p.appendFailedLocked(err, &w)
	case at.End != log.End() || at.LastEpoch != last:
		return nil
	}
	if err := truncate(log); errors.Is(err, ErrLeaderLacksCommitted) {
		return err
	} else if err != nil {
		return p.appendFailedLocked(err, &w)
	}
	if err := p.cutLocked(); err != nil {
		return p.failLocked(err, &w)
	}
	p.mu.waiters.everybody(&w)
	return nil
}

// sharedEnd is how far a log can be the same as another in which an epoch ends as
// told, and none follows that this one has. A record is the same in both if its epoch
// is: an epoch is written by one leader once.
func sharedEnd(log *commitlog.Log, other EpochEnd) (model.Offset, error) {
	if other.Epoch == model.NoEpoch || other.End == model.NoOffset {
		return log.Start(), nil
	}
	_, end, err := log.EpochEnd(other.Epoch)
	if end == model.NoOffset { // All epochs here are older.
		end = log.End()
	}
	return max(log.Start(), min(end, other.End)), err
}

// cutLocked makes the rest follow a log that was truncated.
func (p *Partition) cutLocked() error {
	log := p.Log()
	if p.mu.producers.Len() > 0 {
		state, err := replayed(log)
		if err != nil {
			return err
		}
		p.mu.producers = state
	}
	p.mu.replica.Handle(isr.Cut{Start: log.Start(), End: log.End()})
	p.mu.above = p.mu.above[:0]
	p.truncatedStartLocked()
	p.committedLocked()
	return nil
}

// replayed is the producer state at the end of a log that was replayed when it was
// opened, and truncated since: all its snapshots are good, and so is its index of
// transactions.
func replayed(log *commitlog.Log) (*producerstate.State, error) {
	state, from := producerstate.New(producerstate.Options{}), log.Start()
	for below := log.End(); ; {
		at, snapshot, ok, err := log.LatestSnapshot(below)
		if err != nil {
			return nil, err
		}
		if !ok || at < from {
			break
		}
		if state.Load(snapshot) == nil {
			from = at
			break
		}
		below = at - 1
	}
	if from >= log.End() {
		return state, nil
	}
	return state, log.Scan(from, func(b record.Batch) error {
		state.Apply(b)
		return nil
	})
}
