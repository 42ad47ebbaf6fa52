package partition

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
)

// ErrNotReplica means that the fetching broker is not a replica of the partition, as far as this leader knows.
var ErrNotReplica = errors.New("partition: not a replica")

// reported records the progress of a follower whose log has not diverged, and returns the resulting state.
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
		return false, ErrNotReplica // The follower may know a newer assignment in this epoch.
	case w.Believes == model.NoEpoch:
		return false, ErrFencedEpoch // A follower's offsets are valid only within a known leader epoch.
	}
	p.mu.replica.NoteStart(w.Follower, w.Start)
	r := isr.Reported{Follower: w.Follower, End: w.From, Synced: w.Synced, Now: w.Now}
	if r.Synced == model.NoOffset {
		r.Synced = r.End
	}
	return p.mu.replica.Handle(r), nil
}

// releaseAndUnlock releases the lock and notifies waiters that the high watermark has risen.
func (p *Partition) releaseAndUnlock() {
	var w woken
	p.releaseLocked(&w)
	p.mu.Unlock()
	w.wake()
}

// Nearest returns the preferred read replica for a consumer at an offset, among the followers that near accepts
// (KIP-392), or model.NoNode. near is called under the lock.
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

// Wish returns the ISR change that this leader needs, if any and if none is in flight. The caller sends it to the
// controller (AlterPartition) and retries the same change until it gets a response. Wish must be called about once
// a second for each replicated partition, and whenever [Home] is notified.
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
