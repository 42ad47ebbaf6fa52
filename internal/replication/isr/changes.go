package isr

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Follower identifies a replica on another broker, in one incarnation of that broker.
type Follower struct {
	ID model.NodeID
	// Epoch is its broker epoch, or -1 if that is not known (KIP-903).
	Epoch int64
}

// Wish is an ISR change that the leader proposes to the controller (AlterPartition). It is a compare-and-set: the
// controller accepts it only if both epochs match the partition's.
type Wish struct {
	LeaderEpoch    model.Epoch
	PartitionEpoch int32
	// InSync is the proposed ISR, leader first. The sender fills in the leader's broker epoch.
	InSync []Follower

	number uint64 // Sequence number among this replica's proposals.
}

// peer is the leader's view of another replica in the current leader epoch.
type peer struct {
	Follower
	member  bool // It is in the ISR.
	joining bool // The in-flight ISR change adds it.
	// end and synced are its log end offset and synced offset, or model.NoOffset until it reports them in this
	// epoch.
	end, synced model.Offset
	start       model.Offset // Its durable log start offset; 0 until reported.
	heard       time.Time    // Time of its last report.
	// caughtUp is the latest time at which the leader's log held only records that the peer now has. It is zero if
	// there was no such time in this epoch.
	caughtUp time.Time
	// caughtUp advances to since when the peer reaches goal. The goal stays fixed until it is reached: if it moved
	// with each report, a follower that is always half a second behind a busy leader would never reach it.
	goal  model.Offset
	since time.Time
	// refused is when the controller last rejected adding the peer to the ISR.
	refused time.Time
}

// patience is how long a replica that is about to join the ISR may hold back the high watermark. It is also the
// backoff after the controller rejects the replica for being fenced or shutting down.
const patience = time.Second

func (r *Replica) assign(in Assigned) {
	was, end := r.assigned, r.end
	r.assigned, r.end, r.synced = in.Assignment, in.End, in.Synced
	known := r.peers
	var late []peer // Followers that were already lagging.
	if was.Epoch != in.Epoch || was.Leader != in.Leader {
		if was.Leader == in.Leader {
			late = slices.DeleteFunc(known, func(p peer) bool { return r.counted(p.end, p.synced) >= end })
		}
		if was.Leader != in.Leader || in.Epoch != was.Epoch+1 {
			r.elected = in.End
		}
		known, r.begun, r.asking = nil, in.End, false
	}
	// After any change of the partition epoch, the in-flight ISR change has either been applied or never will be.
	changed := was.PartitionEpoch != in.PartitionEpoch
	r.asking = r.asking && !changed
	r.member, r.peers = slices.Contains(in.Members, r.self), nil
	if !r.Leads() {
		return
	}
	for _, id := range in.Replicas {
		if id == r.self {
			continue
		}
		p := peer{Follower: Follower{id, -1}, end: model.NoOffset, synced: model.NoOffset, goal: model.NoOffset}
		if i := slices.IndexFunc(known, func(p peer) bool { return p.ID == id }); i >= 0 {
			p = known[i]
		}
		if i := slices.IndexFunc(late, func(p peer) bool { return p.ID == id }); i >= 0 {
			p.caughtUp = late[i].caughtUp // Otherwise each new epoch would reset a hung follower's lag timer.
		}
		p.member, p.joining = slices.Contains(in.Members, id), p.joining && !changed
		r.peers = append(r.peers, p)
	}
}

// append records that the log has grown. Followers that had the whole log were caught up until now.
func (r *Replica) append(in Appended) {
	for i := range r.peers {
		if p := &r.peers[i]; r.counted(p.end, p.synced) >= r.end {
			p.caughtUp = in.Now
		}
	}
	r.end = in.End
	r.passed(in.Now)
}

// report records a follower's offsets. It ignores reports from an earlier broker epoch, which say nothing about the
// current incarnation's log.
func (r *Replica) report(in Reported) {
	i := slices.IndexFunc(r.peers, func(p peer) bool { return p.ID == in.ID })
	if i < 0 || in.Epoch >= 0 && in.Epoch < r.peers[i].Epoch {
		return
	}
	p := &r.peers[i]
	p.Epoch, p.end, p.synced, p.heard = in.Epoch, in.End, in.Synced, in.Now
	switch has := r.counted(in.End, in.Synced); {
	case has >= r.end:
		p.caughtUp = in.Now
	case p.goal != model.NoOffset && has >= p.goal:
		p.caughtUp = p.since
	case p.goal != model.NoOffset:
		return
	}
	p.goal, p.since = r.end, in.Now
}

// nears reports whether a replica outside the ISR is keeping up and will qualify with one of its next reports. The
// high watermark waits for such a replica; otherwise the replica could never reach it while producers write.
func (r *Replica) nears(p *peer) bool {
	last := r.now.Add(-min(patience, r.settings.MaxLag))
	return !p.member && !p.caughtUp.Before(last) && !p.heard.Before(last) && p.refused.Before(last)
}

// joins reports whether a replica may be added to the ISR. It must have reached the high watermark and, because a
// new leader does not know the previous one, the log end offset at the start of the epoch. It must also have
// dropped what DeleteRecords has deleted.
func (r *Replica) joins(p *peer) bool {
	return r.nears(p) && r.counted(p.end, p.synced) >= max(r.committed, r.begun) && p.start >= r.minStart
}

// lags reports whether an ISR member has been behind for longer than MaxLag.
func (r *Replica) lags(p *peer) bool {
	if p.caughtUp.IsZero() {
		p.caughtUp = r.now // It was in sync when the epoch began.
	}
	return r.counted(p.end, p.synced) < r.end && r.now.Sub(p.caughtUp) > r.settings.MaxLag
}

// Nearest returns the in-sync follower with the highest log end offset among those that near accepts and that have
// reached from. It returns model.NoNode if there is none or this replica is not the leader.
func (r *Replica) Nearest(from model.Offset, near func(model.NodeID) bool) model.NodeID {
	best, most := model.NoNode, from-1
	for i := range r.peers {
		if p := &r.peers[i]; p.member && p.end > most && near(p.ID) {
			best, most = p.ID, p.end
		}
	}
	return best
}

// Wishes reports whether a replica is ready to be added to the ISR.
func (r *Replica) Wishes() bool {
	if !r.asking && r.member {
		for i := range r.peers {
			if r.joins(&r.peers[i]) {
				return true
			}
		}
	}
	return false
}

// Wish returns the ISR change to propose, if one is needed and none is in flight. From then on the high watermark
// also waits for the replica being added, because the controller may apply the change long before this leader
// learns of it.
func (r *Replica) Wish() (Wish, bool) {
	if !r.Leads() || !r.member || r.asking {
		return Wish{}, false
	}
	var joining *peer // Add one at a time, so that a rejection does not affect the others.
	lag := false
	for i := range r.peers {
		switch p := &r.peers[i]; {
		case p.member:
			lag = r.lags(p) || lag
		case joining == nil && r.joins(p):
			joining = p
		}
	}
	switch {
	case lag: // Shrink first; expand with the next change.
	case joining == nil:
		return Wish{}, false
	default:
		joining.joining = true
	}
	set := []Follower{{r.self, -1}}
	for i := range r.peers {
		if p := &r.peers[i]; p.joining || p.member && !r.lags(p) {
			set = append(set, p.Follower)
		}
	}
	r.wishes++
	r.asked = Wish{r.assigned.Epoch, r.assigned.PartitionEpoch, set, r.wishes}
	r.asking = true
	return r.asked, true
}

// Answered records the controller's response to an ISR change and reports whether the high watermark rose. refused
// means that the change can no longer be applied. Accepted and outdated changes are resolved by the next
// assignment.
func (r *Replica) Answered(w Wish, refused bool) bool {
	if !refused || !r.asking || w.number != r.asked.number {
		return false
	}
	r.asking = false
	for i := range r.peers {
		if p := &r.peers[i]; p.joining {
			p.joining, p.refused = false, r.now
		}
	}
	return r.decide()
}
