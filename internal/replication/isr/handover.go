package isr

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// successorTimeout is how long a successor may take to catch up. Producers with acks=1 wait meanwhile.
const successorTimeout = time.Second

// IsSteppingDown reports whether this leader is about to be replaced in a planned change. It must then acknowledge no
// further record before that record is committed, because the controller may elect the successor at any moment.
func (r *Replica) IsSteppingDown() bool { return r.assigned.SteppingDown && r.IsLeader() }

// CanStepDown reports whether [Replica.ProposeChange] would tell the controller that the successor has caught up, or that
// it is too slow.
func (r *Replica) CanStepDown() bool {
	return r.IsSteppingDown() && !r.changePending && (r.hasHandedOver() || r.isOverdueSuccessor(r.successor()))
}

// isToBlame reports whether this leader is being replaced because it is demoted. Its followers then lag through no fault
// of their own.
func (r *Replica) isToBlame() bool {
	return r.IsSteppingDown() && slices.Contains(r.assigned.Demoted, r.self)
}

// RefusesProducers reports whether a demoted leader sends its producers away while it hands over. It may be slow to learn
// of its successor, and would hold their requests until then, only to truncate their records. The limit matters only
// if no controller completes the handover.
func (r *Replica) RefusesProducers(now time.Time) bool {
	return r.isToBlame() && now.Sub(r.handoverBegan) < 10*successorTimeout
}

// successor returns the follower that the controller is going to elect, or nil. That is the first one in the ISR, unless
// it is demoted and another is not.
func (r *Replica) successor() (next *followerState) {
	for i := range r.followers {
		if p := &r.followers[i]; p.inISR && (next == nil || next.demoted && !p.demoted) {
			next = p
		}
	}
	return next
}

// canSucceed reports whether a follower is in the ISR, and has every record that this leader may have acknowledged.
func (r *Replica) canSucceed(p followerState) bool {
	return p.inISR && max(p.end, r.highWatermark) >= r.handoverOffset
}

func (r *Replica) hasHandedOver() bool {
	return r.IsSteppingDown() && (r.successor() == nil || r.canSucceed(*r.successor()))
}

// isOverdueSuccessor reports whether a follower must leave the ISR because it holds up a handover. That makes the next
// follower the successor of a stopping leader, and ends other handovers. The follower stays if it is the only old replica
// that could take over. It also stays if the partition needs it for min.insync.replicas, unless the leader is stopping,
// which takes the partition below that anyway.
func (r *Replica) isOverdueSuccessor(p *followerState) bool {
	if !r.IsSteppingDown() || p != r.successor() || r.canSucceed(*p) || r.now.Sub(r.handoverBegan) < successorTimeout {
		return false
	}
	isSpare := len(r.assigned.ISR) > r.requiredISR()
	if slices.ContainsFunc(r.followers, r.canSucceed) {
		return isSpare || r.assigned.Stopping
	}
	return isSpare && r.assigned.Adding > 0 && !r.isToBlame()
}

// PausedUntil returns the time until which a leader that is stepping down appends no batches with acks=1. After that, it
// appends them and acknowledges them once they are committed. It does not start with that, because a producer resends
// the batches that are still waiting when the leader changes, and they may then be duplicated.
func (r *Replica) PausedUntil() time.Time { return r.handoverBegan.Add(2 * successorTimeout) }

// CountsSyncedOnly reports whether a record counts as replicated here only once it is synced, even with durability=os.
// That is so for the target of a move, because its source is deleted when it joins the ISR. It need not sync while it is
// below the leader's high watermark, because it cannot join then.
func (r *Replica) CountsSyncedOnly(leaderHighWatermark model.Offset) bool {
	return r.assigned.BeingAdded && r.end >= leaderHighWatermark
}
