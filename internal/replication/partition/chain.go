package partition

import (
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// In a chain (replication.mode=chain) a follower copies from the replica before it, so
// that the leader sends each record once. Only the bytes go another way: what a follower
// has it tells the leader, who decides who is in sync and what is committed, as ever.
//
// One rule makes that safe. A follower gives to others, and takes from them, only after
// the leader of its epoch has found its log to be a beginning of the leader's. All such
// logs are beginnings of one log until the epoch ends: none of them has to be cut.

// ErrNotAligned says that the leader has not compared this replica's log with its own in
// this epoch yet.
var ErrNotAligned = errors.New("partition: not compared with the leader's log yet")

// alignedLocked reports whether this follower may take part in a chain in an epoch.
func (p *Partition) alignedLocked(epoch model.Epoch) error {
	err := p.followsLocked(epoch)
	if err == nil && p.mu.aligned != epoch {
		err = ErrNotAligned
	}
	return err
}

// ChainPosition is where this follower goes on when it copies from another one.
//
// ErrNotAligned, ErrNotFollower, ErrOffline.
func (p *Partition) ChainPosition() (Position, error) {
	at, err := p.Position()
	if err != nil {
		return at, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return at, p.alignedLocked(at.Epoch)
}

// Held is what this follower tells its leader to have when records come from elsewhere:
// what counts of it, though more is being appended meanwhile.
//
// ErrNotAligned, ErrNotFollower, ErrOffline.
func (p *Partition) Held() (Position, error) {
	at, err := p.ChainPosition()
	if err != nil || !p.Config().FsyncAcks || at.Synced >= at.End {
		return at, err
	}
	at.End = max(at.Synced, at.Start)
	at.LastEpoch, err = p.Log().EpochAt(at.End - 1)
	return at, err
}

// Chained takes what another follower answered to a question that was asked at a position,
// and how far it knows the log to be committed. Batches that do not belong at the end of
// the log any more are left out: the leader may have sent them, too.
//
// The errors are those of [Partition.Replicate].
func (p *Partition) Chained(at Position, batches []byte, committed model.Offset, now time.Time) error {
	return p.take(at, batches, now, p.alignedLocked, func(w *woken) error {
		return p.learnLocked(Progress{Committed: committed}, w) // Its start is its own affair.
	})
}

// Told notes how far the leader is, that has compared what this follower [Partition.Held].
//
// ErrFencedEpoch, ErrNotFollower, ErrOffline.
func (p *Partition) Told(at Position, leader Progress, now time.Time) error {
	return p.take(at, nil, now, p.alignedLocked, func(w *woken) error { return p.learnLocked(leader, w) })
}

// chainsLocked says whether this replica, which does not lead, gives records to another
// follower.
func (p *Partition) chainsLocked(w *Want) error {
	if err := p.alignedLocked(p.mu.replica.Epoch()); err != nil {
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	if !p.mu.replica.Replicates(w.Follower.ID) {
		return ErrNotReplica
	}
	return nil
}
