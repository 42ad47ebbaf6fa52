package isr

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Assignment describes a partition's leader, ISR and replicas in one leader epoch.
type Assignment struct {
	Epoch model.Epoch
	// PartitionEpoch counts the changes of the assignment: see [Wish].
	PartitionEpoch int32
	Leader         model.NodeID
	Members        []model.NodeID // The ISR, including the leader.
	Replicas       []model.NodeID // All replicas, in sync or not.
	// Adding is the number of replicas that a reassignment is adding. They do not count toward the replication
	// factor until they are in sync.
	Adding int
	// UncleanEpoch is the leader epoch of the latest unclean election, or 0 if there was none.
	UncleanEpoch model.Epoch
	// Sole says that no other broker in the cluster has a replica.
	Sole bool
}

// Settings are the topic and broker settings that affect replication.
type Settings struct {
	// Fsync means that only synced records count as replicated (durability=fsync).
	Fsync bool
	// MinInSync is min.insync.replicas.
	MinInSync int
	// MaxLag is replica.lag.time.max.ms.
	MaxLag time.Duration
}

// Input is an event for the state machine.
type Input interface{ input() }

// Assigned reports a new assignment and the log's offsets at that moment.
type Assigned struct {
	Assignment
	End, Synced model.Offset
}

// Appended reports that the log now ends at End.
type Appended struct {
	End model.Offset
	Now time.Time
}

// Synced reports that everything before End is on disk.
type Synced struct{ End model.Offset }

// Cut reports that the log was truncated. The remainder is on disk.
type Cut struct{ Start, End model.Offset }

// Configured reports new settings.
type Configured struct{ Settings }

// Reported gives the leader a follower's log end offset and synced offset. The caller has checked that the report
// is from the current leader epoch and that the follower's log has not diverged.
type Reported struct {
	Follower
	End, Synced model.Offset
	Now         time.Time
}

// Learned gives a follower its leader's high watermark.
type Learned struct{ Committed model.Offset }

// Passed reports the current time.
type Passed struct{ Now time.Time }

func (Assigned) input()   {}
func (Appended) input()   {}
func (Synced) input()     {}
func (Cut) input()        {}
func (Configured) input() {}
func (Reported) input()   {}
func (Learned) input()    {}
func (Passed) input()     {}

// Replica is the state machine of one replica.
type Replica struct {
	self      model.NodeID
	settings  Settings
	assigned  Assignment
	end       model.Offset
	synced    model.Offset
	committed model.Offset

	member bool // This replica is in the ISR.

	// The remaining fields are used by the leader only.

	begun model.Offset // Log end offset at the start of the epoch.
	// elected is where the log ended when this replica became the leader. Unlike begun, it stays
	// when the same leader continues in the next epoch.
	elected model.Offset
	// minStart is the log start offset that a follower needs to join the ISR.
	minStart model.Offset
	now      time.Time // The latest time seen in an input.
	peers    []peer    // The other replicas.
	asked    Wish      // The ISR change in flight, if asking is set.
	asking   bool
	wishes   uint64 // Number of ISR changes proposed so far.
}

// New returns a replica without an assignment. committed is its last known high watermark, or 0 if unknown.
func New(self model.NodeID, s Settings, committed model.Offset) *Replica {
	return &Replica{self: self, settings: s, committed: committed, assigned: Assignment{Epoch: model.NoEpoch, Leader: model.NoNode}}
}

// Handle applies one input and reports whether the high watermark rose.
func (r *Replica) Handle(in Input) bool {
	switch in := in.(type) {
	case Assigned:
		r.assign(in)
	case Appended:
		r.append(in)
	case Synced:
		r.synced = max(r.synced, in.End)
	case Cut:
		r.end, r.synced, r.committed = in.End, in.End, max(in.Start, min(r.committed, in.End))
	case Configured:
		r.settings = in.Settings
	case Reported:
		r.passed(in.Now)
		r.report(in)
	case Learned:
		return !r.Leads() && r.rise(min(in.Committed, r.end))
	case Passed:
		r.passed(in.Now)
	}
	return r.decide()
}

func (r *Replica) passed(now time.Time) {
	if now.After(r.now) {
		r.now = now
	}
}

// decide raises the high watermark to the lowest end among the replicas that are in the ISR or may join it before
// this leader learns of it. Below min.insync.replicas the high watermark does not advance, so the replicas that
// last had all committed records stay eligible for election.
func (r *Replica) decide() bool {
	if !r.Leads() || !r.member || r.TooFewInSync() {
		return false
	}
	to := r.counted(r.end, r.synced)
	for i := range r.peers {
		if p := &r.peers[i]; p.member || p.joining || r.nears(p) {
			to = min(to, r.counted(p.end, p.synced))
		}
	}
	return r.rise(to)
}

// rise raises the high watermark. Only a truncation lowers it: committed records stay committed.
func (r *Replica) rise(to model.Offset) bool {
	rose := to > r.committed
	r.committed = max(r.committed, to)
	return rose
}

// counted returns the offset up to which a replica counts as having the log under the durability setting.
func (r *Replica) counted(end, synced model.Offset) model.Offset {
	if r.settings.Fsync {
		return min(end, synced)
	}
	return end
}

// Holds reports whether this replica has everything before end, under the durability setting. Other replicas may
// not.
func (r *Replica) Holds(end model.Offset) bool { return r.counted(r.end, r.synced) >= end }

// Leads reports whether this replica is the leader.
func (r *Replica) Leads() bool {
	return r.assigned.Leader == r.self && r.assigned.Epoch != model.NoEpoch
}

// InSync reports whether this replica is in sync.
func (r *Replica) InSync() bool { return r.member }

// Epoch returns the leader epoch of the assignment.
func (r *Replica) Epoch() model.Epoch { return r.assigned.Epoch }

// Leader returns the leader as known to this replica.
func (r *Replica) Leader() model.NodeID { return r.assigned.Leader }

// Replicates reports whether a node has a replica.
func (r *Replica) Replicates(n model.NodeID) bool { return slices.Contains(r.assigned.Replicas, n) }

// TooFewInSync reports whether the ISR is smaller than min.insync.replicas, capped at the replication factor.
func (r *Replica) TooFewInSync() bool {
	return len(r.assigned.Members) < min(r.settings.MinInSync, len(r.assigned.Replicas)-r.assigned.Adding)
}

// Committed returns the high watermark: the offset after the last record that no tolerated failure can lose.
func (r *Replica) Committed() model.Offset { return r.committed }
