package partition

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
)

// ErrNotReplica says that who copies the log is none of the partition's replicas, as
// far as this leader knows yet.
var ErrNotReplica = errors.New("partition: not a replica")

// reported notes what a follower has, whose log was found to be the same as this one,
// and returns the state after it.
func (p *Partition) reported(w *Want) (State, error) {
	p.mu.Lock()
	rose, err := p.reportLocked(w)
	if rose {
		p.releaseAndUnlock()
		p.mu.Lock()
	}
	s, wishes := p.stateLocked(), p.mu.replica.Wishes()
	p.mu.Unlock()
	if wishes {
		p.Home().InSync(p)
	}
	return s, err
}

func (p *Partition) reportLocked(w *Want) (rose bool, err error) {
	_, err = p.stateForLocked(w)
	switch {
	case err != nil:
		return false, err
	case !p.mu.replica.Replicates(w.Follower.ID) && w.Believes == model.NoEpoch:
		return false, ErrNotLeader
	case !p.mu.replica.Replicates(w.Follower.ID):
		return false, ErrNotReplica // It may know a newer assignment of this epoch.
	case w.Believes == model.NoEpoch:
		return false, ErrFencedEpoch // What it has counts in one epoch only.
	}
	p.mu.replica.NoteStart(w.Follower, w.Start)
	r := isr.Reported{Follower: w.Follower, End: w.From, Synced: w.Synced, Now: w.Now}
	if r.Synced == model.NoOffset {
		r.Synced = r.End
	}
	return p.mu.replica.Handle(r), nil
}

// releaseAndUnlock tells those who wait that the commit point has risen, and gives the
// lock back.
func (p *Partition) releaseAndUnlock() {
	var w woken
	p.releaseLocked(&w)
	p.mu.Unlock()
	w.wake()
}

// Nearest returns which follower a client may read from an offset on, of those that are
// near to him (KIP-392); model.NoNode if there is none. near is called under the lock.
func (p *Partition) Nearest(from model.Offset, near func(model.NodeID) bool) model.NodeID {
	var w woken
	defer w.wake()
	p.mu.Lock()
	defer p.mu.Unlock()
	id := p.mu.replica.Nearest(from, near)
	if id != model.NoNode && !p.mu.nearby {
		p.mu.nearby = true
		p.mu.waiters.noCopies(&w)
	}
	return id
}

// Wish returns the in-sync set that this leader wants, if it is another than there is
// and none was asked for yet: the caller asks the controller (AlterPartition), again
// and again with the same wish while there is no answer. Somebody calls it about once
// a second for each partition with several replicas, and whenever [Home] is told.
func (p *Partition) Wish(now time.Time) (isr.Wish, bool) {
	p.mu.Lock()
	if p.mu.replica.Handle(isr.Passed{Now: now}) {
		p.releaseAndUnlock()
		p.mu.Lock()
	}
	defer p.mu.Unlock()
	if p.usableLocked() != nil {
		return isr.Wish{}, false
	}
	return p.mu.replica.Wish()
}

// Answered records the outcome of an ISR change. refused means that the controller rejected it and it can no longer
// be applied. Accepted and outdated changes are resolved by the next Assign.
func (p *Partition) Answered(wish isr.Wish, refused bool) {
	p.mu.Lock()
	if p.mu.replica.Answered(wish, refused) {
		p.releaseAndUnlock()
		return
	}
	p.mu.Unlock()
}
