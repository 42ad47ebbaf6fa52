package isr

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

var (
	fsync = Configured{Settings{Fsync: true, MinInSync: 1, MaxLag: 30 * time.Second}}
	start = time.UnixMilli(1_700_000_000_000)
)

// steps applies inputs, and checks after each the high watermark and whether it rose.
type steps struct {
	*testing.T
	*Replica
}

func (s steps) f(in Input, committed model.Offset, rose bool) {
	s.Helper()
	if got := s.Handle(in); got != rose || s.Committed() != committed {
		s.Errorf("%+v: committed %d, rose %v; want %d, %v", in, s.Committed(), got, committed, rose)
	}
}

func nodes(ids ...model.NodeID) []model.NodeID { return ids }

// With one replica the high watermark follows the log end offset, or the synced offset with durability=fsync.
func TestSingleReplicaHighWatermark(t *testing.T) {
	assign := func(epoch model.Epoch, leader model.NodeID, end, synced model.Offset, members ...model.NodeID) Input {
		return Assigned{Assignment{Epoch: epoch, Leader: leader, Members: members, Replicas: members}, end, synced}
	}
	r := steps{t, New(1, fsync.Settings, 5)}
	r.f(Appended{End: 7}, 5, false)
	r.f(assign(3, 1, 10, 8, 1), 8, true)
	r.f(Appended{End: 12}, 8, false)
	r.f(Synced{10}, 10, true)
	r.f(Synced{9}, 10, false)        // An older sync changes nothing.
	r.f(Synced{20}, 12, true)        // Never beyond the end.
	r.f(Appended{End: 13}, 13, true) // That sync covered it.
	r.f(Configured{Settings{MinInSync: 1}}, 13, false)
	r.f(Appended{End: 14}, 14, true)
	r.f(fsync, 14, false) // The high watermark does not move back.
	r.f(Appended{End: 30}, 20, true)
	r.f(assign(4, 2, 30, 30, 1, 2), 20, false)
	r.f(Synced{30}, 20, false)
	if r.Leads() || r.Leader() != 2 || r.Epoch() != 4 {
		t.Errorf("%+v", r)
	}
	r.f(assign(5, 1, 30, 30, 1, 2), 20, false) // With two ISR members, the leader's own log is not enough.
	r.f(assign(6, 1, 30, 30, 1), 30, true)
	r.f(assign(7, model.NoNode, 30, 30), 30, false)

	r = steps{t, New(1, Settings{MinInSync: 1}, 0)}
	r.f(assign(0, 1, 4, 0, 1), 4, true)
	r.f(Appended{End: 6}, 6, true)
	r.f(Synced{6}, 6, false)
}

// A follower takes the high watermark from its leader, and lowers it only when its log is truncated.
func TestFollowerHighWatermark(t *testing.T) {
	r := steps{t, New(2, fsync.Settings, 0)}
	r.f(Assigned{Assignment{Epoch: 1, Leader: 1, Members: nodes(1, 2), Replicas: nodes(1, 2)}, 5, 5}, 0, false)
	r.f(Learned{3}, 3, true)
	r.f(Learned{2}, 3, false)
	r.f(Learned{9}, 5, true) // It is capped at the follower's log end offset.
	r.f(Appended{End: 8}, 5, false)
	r.f(Cut{0, 4}, 4, false)
	r.f(Cut{20, 20}, 20, false) // The log restarts at a later offset.
}

// reports is a leader with two followers and a clock.
type reports struct {
	steps
	now time.Time
}

func (r *reports) after(d time.Duration) { r.now = r.now.Add(d) }

func (r *reports) says(id model.NodeID, end, synced, committed model.Offset, rose bool) {
	r.Helper()
	r.f(Reported{Follower{id, 7}, end, synced, r.now}, committed, rose)
}

func (r *reports) wish(want ...model.NodeID) Wish {
	r.Helper()
	w, ok := r.Wish()
	var got []model.NodeID
	for _, f := range w.InSync {
		got = append(got, f.ID)
	}
	if ok != (want != nil) || !slices.Equal(got, want) {
		r.Errorf("proposed ISR %v, %v; want %v", got, ok, want)
	}
	return w
}

func (r *reports) assign(partitionEpoch int32, end, committed model.Offset, rose bool, members ...model.NodeID) {
	r.Helper()
	r.f(Assigned{Assignment{Epoch: 1, PartitionEpoch: partitionEpoch, Leader: 1, Members: members, Replicas: nodes(1, 2, 3)}, end, end}, committed, rose)
}

func leader(t *testing.T, s Settings) *reports {
	return &reports{steps{t, New(1, s, 0)}, start}
}

func TestLeaderHighWatermarkAndISRChanges(t *testing.T) {
	r := leader(t, Settings{MinInSync: 2, MaxLag: 30 * time.Second})
	r.assign(0, 10, 0, false, 1, 2)
	r.says(2, 4, 0, 4, true)
	r.says(2, 10, 0, 10, true)
	r.f(Appended{12, r.now}, 10, false)
	if r.Wishes() {
		t.Error("proposes adding a replica that has never fetched")
	}

	// The third replica gets close. The high watermark waits for it, and it joins once it has all committed records.
	r.says(3, 10, 0, 10, false)
	if r.Wishes() {
		t.Error("proposes adding a replica that has never caught up")
	}
	r.says(3, 12, 0, 10, false)
	r.says(2, 12, 0, 12, true)
	r.f(Appended{13, r.now}, 12, false)
	r.says(2, 13, 0, 12, false)
	if !r.Wishes() {
		t.Error("does not propose adding a replica that has reached the high watermark")
	}
	w := r.wish(1, 2, 3)
	r.wish()
	r.after(time.Minute)
	r.f(Passed{r.now}, 12, false) // The controller may have added it, so the high watermark still waits for it.
	if r.Answered(Wish{}, true) || r.Committed() != 12 {
		t.Error("accepts the response to a different ISR change")
	}
	if !r.Answered(w, true) || r.Committed() != 13 {
		t.Error("the high watermark waits for a replica that the controller rejected")
	}
	r.says(3, 13, 0, 13, false)
	r.wish() // A rejected change is not retried immediately.
	r.after(2 * time.Second)
	r.says(3, 13, 0, 13, false)
	r.wish(1, 2, 3)
	r.assign(1, 13, 13, false, 1, 2, 3)
	r.wish()

	// A follower that lags for too long leaves the ISR. One that has all records stays, even if it does not fetch.
	r.after(time.Hour)
	r.f(Passed{r.now}, 13, false)
	r.wish()
	r.f(Appended{14, r.now}, 13, false)
	r.says(2, 14, 0, 13, false)
	r.after(30 * time.Second)
	r.f(Passed{r.now}, 13, false)
	r.wish()
	r.after(1)
	r.f(Passed{r.now}, 13, false)
	r.wish(1, 2)
	r.f(Passed{r.now}, 13, false) // The controller has not applied the change yet.
	r.assign(2, 14, 14, true, 1, 2)

	// Below min.insync.replicas the high watermark does not advance.
	r.assign(3, 14, 14, false, 1)
	if !r.TooFewInSync() {
		t.Error("an ISR of one satisfies min.insync.replicas=2")
	}
	r.f(Appended{15, r.now}, 14, false)
	r.f(Configured{Settings{MinInSync: 1, MaxLag: 30 * time.Second}}, 15, true)
}

// Consumers may read from followers that are in the ISR and have the requested offset.
func TestPreferredReadReplica(t *testing.T) {
	r := leader(t, Settings{MinInSync: 1, MaxLag: time.Minute})
	r.assign(0, 10, 0, false, 1, 2, 3)
	f := func(from model.Offset, near []model.NodeID, want model.NodeID) {
		t.Helper()
		if got := r.Nearest(from, func(id model.NodeID) bool { return slices.Contains(near, id) }); got != want {
			t.Errorf("from %d near %v: %d, want %d", from, near, got, want)
		}
	}
	f(0, nodes(2, 3), model.NoNode) // They have not reported their offsets yet.
	r.says(2, 5, 0, 0, false)
	r.says(3, 7, 0, 5, true)
	f(0, nodes(2, 3), 3)
	f(5, nodes(2), 2)
	f(6, nodes(2), model.NoNode)
	f(6, nodes(2, 3), 3)
	r.assign(1, 10, 5, false, 1, 2)
	f(0, nodes(3), model.NoNode)
}

// A partition with one replica stays available while a reassignment adds two more.
func TestAddingReplicasDoNotCountForMinISR(t *testing.T) {
	r := steps{t, New(1, Settings{MinInSync: 2}, 0)}
	a := Assignment{Leader: 1, Members: nodes(1), Replicas: nodes(1, 2, 3), Adding: 2}
	r.f(Assigned{a, 5, 5}, 5, true)
	a.Adding = 0
	r.f(Assigned{a, 6, 6}, 5, false)
}

func TestFsyncUsesSyncedOffsetsOfFollowers(t *testing.T) {
	r := leader(t, fsync.Settings)
	r.assign(0, 10, 0, false, 1, 2)
	r.says(2, 10, 6, 6, true)
	r.f(Configured{Settings{MinInSync: 1, MaxLag: 30 * time.Second}}, 10, true)
	r.f(fsync, 10, false)
	r.after(time.Minute)
	r.f(Passed{r.now}, 10, false)
	r.wish() // It was in sync when the epoch began, so its lag timer starts now.
	r.after(time.Minute)
	r.says(2, 10, 6, 10, false)
	r.wish(1) // A follower with a hung disk is removed from the ISR.
}

// A follower that is always a little behind a busy leader stays in sync.
func TestSlightlyLaggingFollowerStaysInISR(t *testing.T) {
	r := leader(t, Settings{MinInSync: 1, MaxLag: 10 * time.Second})
	r.assign(0, 0, 0, false, 1, 2)
	for i := range model.Offset(100) {
		r.after(time.Second)
		r.Handle(Appended{i + 1, r.now})
		r.Handle(Reported{Follower{2, 7}, max(0, i-4), 0, r.now})
		r.wish()
	}
	r.after(7 * time.Second)
	r.Handle(Passed{r.now})
	r.wish(1)
}

func TestIgnoresStaleBrokerEpochsAndNonReplicas(t *testing.T) {
	r := leader(t, Settings{MinInSync: 1, MaxLag: 30 * time.Second})
	r.assign(0, 10, 0, false, 1, 2)
	r.says(2, 5, 0, 5, true)
	r.f(Reported{Follower{2, 6}, 10, 10, r.now}, 5, false)
	r.f(Reported{Follower{4, 7}, 10, 10, r.now}, 5, false)
	r.f(Reported{Follower{2, 8}, 7, 0, r.now}, 7, true)
	if r.Replicates(4) || !r.Replicates(3) {
		t.Error("Replicates disagrees with the assignment")
	}
}
