package isr

import "github.com/barnabas-log/barnabas/model"

// IsSteppingDown reports whether this leader is about to be replaced in a planned change. It must then acknowledge no
// further record before that record is committed, because the controller may elect the successor at any moment.
func (r *Replica) IsSteppingDown() bool { return r.assigned.SteppingDown && r.IsLeader() }

// CanStepDown reports whether [Replica.ProposeChange] would tell the controller that the successor has caught up.
func (r *Replica) CanStepDown() bool { return !r.changePending && r.hasHandedOver() }

// hasHandedOver reports whether the successor has every record that this leader may have acknowledged. The controller
// elects the first other replica that is in the ISR.
func (r *Replica) hasHandedOver() bool {
	if !r.IsSteppingDown() {
		return false
	}
	for i := range r.followers {
		if p := &r.followers[i]; p.inISR {
			return max(p.end, r.highWatermark) >= r.handoverOffset
		}
	}
	return true
}

// CountsSyncedOnly reports whether a record counts as replicated here only once it is synced, even with durability=os.
// That is so for the target of a move, because its source is deleted when it joins the ISR. It need not sync while it is
// below the leader's high watermark, because it cannot join then.
func (r *Replica) CountsSyncedOnly(leaderHighWatermark model.Offset) bool {
	return r.assigned.BeingAdded && r.end >= leaderHighWatermark
}
