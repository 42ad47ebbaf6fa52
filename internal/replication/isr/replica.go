package isr

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Assignment says who replicates a partition, in one leader epoch.
type Assignment struct {
	Epoch model.Epoch
	// PartitionEpoch counts the changes of the assignment: see [Wish].
	PartitionEpoch int32
	Leader         model.NodeID
	Members        []model.NodeID // The in-sync replicas, the leader among them.
	Replicas       []model.NodeID // All of them, in sync or not.
	// Adding is how many of them are there only because the partition moves, or gets
	// more copies: they have to come in sync before anybody counts on them.
	Adding int
	// UncleanEpoch is the leader epoch of the latest unclean election, or 0 if there was none.
	UncleanEpoch model.Epoch
	// Sole says that no other broker in the cluster has a replica.
	Sole bool
}

// Settings are what a topic and its broker ask of replication.
type Settings struct {
	// Fsync says that only what is synced counts (durability=fsync).
	Fsync bool
	// MinInSync is min.insync.replicas.
	MinInSync int
	// MaxLag is replica.lag.time.max.ms.
	MaxLag time.Duration
}

// Input is one thing that happened.
type Input interface{ input() }

// Assigned tells of a new assignment, and where the log ended at that moment.
type Assigned struct {
	Assignment
	End, Synced model.Offset
}

// Appended tells that the log now ends at End.
type Appended struct {
	End model.Offset
	Now time.Time
}

// Synced tells that everything before End is on disk.
type Synced struct{ End model.Offset }

// Cut tells that the log was truncated: what is left of it is on disk.
type Cut struct{ Start, End model.Offset }

// Configured tells of new settings.
type Configured struct{ Settings }

// Reported tells the leader what a follower has of its log, and on disk. It was
// told in the epoch of the assignment, and what the follower has was compared with
// what the leader has.
type Reported struct {
	Follower
	End, Synced model.Offset
	Now         time.Time
}

// Learned tells a follower how far its leader knows the log to be committed.
type Learned struct{ Committed model.Offset }

// Passed tells the time.
type Passed struct{ Now time.Time }

func (Assigned) input()   {}
func (Appended) input()   {}
func (Synced) input()     {}
func (Cut) input()        {}
func (Configured) input() {}
func (Reported) input()   {}
func (Learned) input()    {}
func (Passed) input()     {}

// Replica is the machine.
type Replica struct {
	self      model.NodeID
	settings  Settings
	assigned  Assignment
	end       model.Offset
	synced    model.Offset
	committed model.Offset

	member bool // It is in sync itself.

	// What follows is the leader's.

	begun model.Offset // Where the log ended when the epoch began.
	// elected is where the log ended when this replica became the leader. Unlike begun, it stays
	// when the same leader continues in the next epoch.
	elected model.Offset
	// minStart is the log start offset that a follower needs to join the ISR.
	minStart model.Offset
	now      time.Time // The latest that it was told.
	peers    []peer    // The other replicas.
	asked    Wish      // Under way if asking.
	asking   bool
	wishes   uint64 // That there were.
}

// New returns a replica that leads nothing yet. committed is what it is known
// to have committed before, 0 if nothing is known.
func New(self model.NodeID, s Settings, committed model.Offset) *Replica {
	return &Replica{self: self, settings: s, committed: committed, assigned: Assignment{Epoch: model.NoEpoch, Leader: model.NoNode}}
}

// Handle takes one input and reports whether the commit point rose.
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

// decide raises the commit point as far as all have the log that are in sync or
// may be before this leader hears of it. It stands still while too few are: who
// is elected then may be one of those that had what was committed last.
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

// rise raises the commit point. It never falls but with the log itself: what was
// committed once stays so.
func (r *Replica) rise(to model.Offset) bool {
	rose := to > r.committed
	r.committed = max(r.committed, to)
	return rose
}

// counted is the end of what a replica has, as far as that counts.
func (r *Replica) counted(end, synced model.Offset) model.Offset {
	if r.settings.Fsync {
		return min(end, synced)
	}
	return end
}

// Holds reports whether this replica has all that is before end, as far as that counts: others may not.
func (r *Replica) Holds(end model.Offset) bool { return r.counted(r.end, r.synced) >= end }

// Leads reports whether this replica is the leader.
func (r *Replica) Leads() bool {
	return r.assigned.Leader == r.self && r.assigned.Epoch != model.NoEpoch
}

// InSync reports whether this replica is in sync.
func (r *Replica) InSync() bool { return r.member }

// Epoch is the epoch of the assignment.
func (r *Replica) Epoch() model.Epoch { return r.assigned.Epoch }

// Leader is whom this replica believes to lead.
func (r *Replica) Leader() model.NodeID { return r.assigned.Leader }

// Replicates reports whether a node has a replica.
func (r *Replica) Replicates(n model.NodeID) bool { return slices.Contains(r.assigned.Replicas, n) }

// TooFewInSync reports whether fewer replicas are in sync than
// min.insync.replicas asks for, or than there are, if that is less.
func (r *Replica) TooFewInSync() bool {
	return len(r.assigned.Members) < min(r.settings.MinInSync, len(r.assigned.Replicas)-r.assigned.Adding)
}

// Committed is one past the last record that no failure the cluster survives
// can take back: Kafka's high watermark.
func (r *Replica) Committed() model.Offset { return r.committed }
