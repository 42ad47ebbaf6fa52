package isr

import "github.com/barnabas-log/barnabas/model"

// Deleted records must not reappear after a failover. Two rules ensure it: DeleteRecords is
// acknowledged only when every follower that could be elected has stored the new log start
// offset, and no other follower joins the ISR until it has.

// RequireStart sets the log start offset that a follower needs to join the ISR. The leader calls it
// after DeleteRecords, and in each new epoch for the deletions of its predecessors.
func (r *Replica) RequireStart(start model.Offset) { r.minStart = start }

// NoteStart records a follower's durable log start offset. It comes before the follower's [Reported].
func (r *Replica) NoteStart(f Follower, start model.Offset) {
	for i := range r.peers {
		if p := &r.peers[i]; p.ID == f.ID && (f.Epoch < 0 || f.Epoch >= p.Epoch) {
			p.start = start
		}
	}
}

// StartReplicated reports whether the followers that could be elected have durably moved their log
// start offset to start or beyond.
//
// Below min.insync.replicas, replicas outside the ISR can be elected too (KIP-966). As in Kafka,
// the leader waits for those that are fetching, and not for those that are down.
func (r *Replica) StartReplicated(start model.Offset) bool {
	for i := range r.peers {
		p := &r.peers[i]
		eligible := r.TooFewInSync() && r.now.Sub(p.heard) <= patience
		if (p.member || p.joining || eligible) && p.start < start {
			return false
		}
	}
	return true
}

// KnowsCommitted reports whether this leader's high watermark is at least as high as any that an
// earlier leader may have exposed (KIP-207).
func (r *Replica) KnowsCommitted() bool { return r.committed >= r.elected }

// HasFollowersInSync reports whether the high watermark depends on other replicas.
func (r *Replica) HasFollowersInSync() bool { return len(r.assigned.Members) > 1 }
