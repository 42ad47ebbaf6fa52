package isr

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Follower is a replica on another node, in one life of that node.
type Follower struct {
	ID model.NodeID
	// Epoch is its broker epoch, or -1 if that is not known (KIP-903).
	Epoch int64
}

// Wish is an in-sync set that the leader asks the controller for, by compare and
// set: it is granted only while both epochs are those of the partition
// (AlterPartition).
type Wish struct {
	LeaderEpoch    model.Epoch
	PartitionEpoch int32
	// InSync has the leader first; its own broker epoch is for the sender to
	// fill in.
	InSync []Follower

	number uint64 // Which one of this replica's.
}

// peer is what the leader knows of another replica, in its epoch.
type peer struct {
	Follower
	member  bool // It is in sync.
	joining bool // It is in the wish that is under way.
	// end and synced are what it has; model.NoOffset until it has said so in this
	// epoch.
	end, synced model.Offset
	start       model.Offset // Its durable log start offset; 0 until it has said so.
	heard       time.Time    // When it last said so.
	// caughtUp is a moment at which the log held nothing that the peer has not got
	// since; zero if there was none in this epoch.
	caughtUp time.Time
	// The next such moment is since, when it has everything before goal. Goal stands
	// until it is reached, however many reports that takes: were it moved with each
	// report, who is always half a second behind a busy leader would never reach it.
	goal  model.Offset
	since time.Time
	// refused is when the controller did not let it in.
	refused time.Time
}

// patience is for how long a replica that is about to join may keep the commit
// point waiting, and for how long it is left alone after the controller has refused
// it: it is fenced, or shutting down.
const patience = time.Second

func (r *Replica) assign(in Assigned) {
	was, end := r.assigned, r.end
	r.assigned, r.end, r.synced = in.Assignment, in.End, in.Synced
	known := r.peers
	var late []peer // That are behind, and have been.
	if was.Epoch != in.Epoch || was.Leader != in.Leader {
		if was.Leader == in.Leader {
			late = slices.DeleteFunc(known, func(p peer) bool { return r.counted(p.end, p.synced) >= end })
		}
		if was.Leader != in.Leader || in.Epoch != was.Epoch+1 {
			r.elected = in.End
		}
		known, r.begun, r.asking = nil, in.End, false
	}
	// Whoever changed the partition, what was asked for has been granted by now, or
	// never will be.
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
			p.caughtUp = late[i].caughtUp // Else one that hangs would be given time again with each epoch.
		}
		p.member, p.joining = slices.Contains(in.Members, id), p.joining && !changed
		r.peers = append(r.peers, p)
	}
}

// append notes that the log has grown: until then, who had all of it was caught up.
func (r *Replica) append(in Appended) {
	for i := range r.peers {
		if p := &r.peers[i]; r.counted(p.end, p.synced) >= r.end {
			p.caughtUp = in.Now
		}
	}
	r.end = in.End
	r.passed(in.Now)
}

// report notes what a follower has. One from an earlier life of its node says
// nothing of what it has in this one.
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

// nears reports whether a replica that is not in sync keeps up, and so will be
// with one of its next reports. The commit point waits for it: else it would run
// before it for ever while producers write.
func (r *Replica) nears(p *peer) bool {
	last := r.now.Add(-min(patience, r.settings.MaxLag))
	return !p.member && !p.caughtUp.Before(last) && !p.heard.Before(last) && p.refused.Before(last)
}

// joins reports whether a replica can be asked for: it has what is committed and,
// because a new leader does not know how far that was, all that the log held when
// the epoch began. It must also have dropped what DeleteRecords has deleted.
func (r *Replica) joins(p *peer) bool {
	return r.nears(p) && r.counted(p.end, p.synced) >= max(r.committed, r.begun) && p.start >= r.minStart
}

// lags reports whether a member has not kept up for too long.
func (r *Replica) lags(p *peer) bool {
	if p.caughtUp.IsZero() {
		p.caughtUp = r.now // It was in sync when the epoch began.
	}
	return r.counted(p.end, p.synced) < r.end && r.now.Sub(p.caughtUp) > r.settings.MaxLag
}

// Nearest returns the in-sync follower that has most of those that are near and have all
// before an offset; model.NoNode if there is none, or this is not the leader.
func (r *Replica) Nearest(from model.Offset, near func(model.NodeID) bool) model.NodeID {
	best, most := model.NoNode, from-1
	for i := range r.peers {
		if p := &r.peers[i]; p.member && p.end > most && near(p.ID) {
			best, most = p.ID, p.end
		}
	}
	return best
}

// Wishes reports whether a replica waits to be let in.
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

// Wish returns the in-sync set to ask for, if it is another than there is and none
// is under way. From then on the commit point waits for whom it lets in: the
// controller may do so long before this leader hears of it.
func (r *Replica) Wish() (Wish, bool) {
	if !r.Leads() || !r.member || r.asking {
		return Wish{}, false
	}
	var joining *peer // One at a time: if it is refused, the others are not.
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
	case lag: // Who joins comes next.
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

// Answered tells what the controller said to a wish, and reports whether the commit
// point rose. Refused is a set that can no longer be granted. What was granted, or
// came too late, the next assignment tells.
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
