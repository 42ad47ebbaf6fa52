package isr

import "github.com/barnabas-log/barnabas/model"

// Deleted records must not reappear after a failover. Two rules ensure this. First, DeleteRecords is acknowledged
// only when every follower that could be elected has stored the new log start offset. Second, any other follower
// must store that offset before it joins the ISR.

// RequireLogStart sets the log start offset that a follower needs to join the ISR. The leader calls it after
// DeleteRecords, and in each new epoch to cover the deletions of earlier leaders.
func (r *Replica) RequireLogStart(start model.Offset) { r.minLogStart = start }

// RecordLogStart records a follower's durable log start offset. Call it before passing the follower's
// [FollowerFetched] to Handle, which also explains unordered.
func (r *Replica) RecordLogStart(f Follower, start model.Offset, unordered bool) {
	for i := range r.followers {
		if p := &r.followers[i]; p.ID == f.ID && (f.Epoch < 0 || f.Epoch >= p.Epoch) {
			if unordered && f.Epoch == p.Epoch {
				start = max(start, p.start)
			}
			p.start = start
		}
	}
}

// LogStartReplicated reports whether the followers that could be elected have durably moved their log
// start offset to start or beyond.
//
// Below min.insync.replicas, replicas outside the ISR can be elected too (KIP-966), even those that are down now.
// The leader then waits for all replicas.
func (r *Replica) LogStartReplicated(start model.Offset) bool {
	for i := range r.followers {
		if p := &r.followers[i]; (p.inISR || p.joining || r.UnderMinISR()) && p.start < start {
			return false
		}
	}
	return true
}

// KnowsHighWatermark reports whether this leader's high watermark is at least as high as any that an
// earlier leader may have exposed (KIP-207).
func (r *Replica) KnowsHighWatermark() bool { return r.highWatermark >= r.electionOffset }

// HasFullISR reports whether this replica leads and every replica is in the ISR.
func (r *Replica) HasFullISR() bool {
	return r.IsLeader() && len(r.assigned.ISR) == len(r.assigned.Replicas)
}

// HasFollowersInSync reports whether the high watermark depends on other replicas.
func (r *Replica) HasFollowersInSync() bool { return len(r.assigned.ISR) > 1 }
