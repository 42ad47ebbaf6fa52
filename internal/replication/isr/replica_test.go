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

// steps are inputs, each with what is committed after it and whether that rose.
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

// A partition with one replica: what it has is committed, on disk if that counts.
func TestAlone(t *testing.T) {
	assign := func(epoch model.Epoch, leader model.NodeID, end, synced model.Offset, members ...model.NodeID) Input {
		return Assigned{Assignment{Epoch: epoch, Leader: leader, Members: members, Replicas: members}, end, synced}
	}
	r := steps{t, New(1, fsync.Settings, 5)}
	r.f(Appended{End: 7}, 5, false)
	r.f(assign(3, 1, 10, 8, 1), 8, true)
	r.f(Appended{End: 12}, 8, false)
	r.f(Synced{10}, 10, true)
	r.f(Synced{9}, 10, false)        // An older sync tells nothing.
	r.f(Synced{20}, 12, true)        // Never beyond the end.
	r.f(Appended{End: 13}, 13, true) // That sync covered it.
	r.f(Configured{Settings{MinInSync: 1}}, 13, false)
	r.f(Appended{End: 14}, 14, true)
	r.f(fsync, 14, false) // What was committed stays so.
	r.f(Appended{End: 30}, 20, true)
	r.f(assign(4, 2, 30, 30, 1, 2), 20, false)
	r.f(Synced{30}, 20, false)
	if r.Leads() || r.Leader() != 2 || r.Epoch() != 4 {
		t.Errorf("%+v", r)
	}
	r.f(assign(5, 1, 30, 30, 1, 2), 20, false) // Two in sync: one's own end says nothing.
	r.f(assign(6, 1, 30, 30, 1), 30, true)
	r.f(assign(7, model.NoNode, 30, 30), 30, false)

	r = steps{t, New(1, Settings{MinInSync: 1}, 0)}
	r.f(assign(0, 1, 4, 0, 1), 4, true)
	r.f(Appended{End: 6}, 6, true)
	r.f(Synced{6}, 6, false)
}

// A follower knows what its leader told it, and forgets it only with its log.
func TestFollower(t *testing.T) {
	r := steps{t, New(2, fsync.Settings, 0)}
	r.f(Assigned{Assignment{Epoch: 1, Leader: 1, Members: nodes(1, 2), Replicas: nodes(1, 2)}, 5, 5}, 0, false)
	r.f(Learned{3}, 3, true)
	r.f(Learned{2}, 3, false)
	r.f(Learned{9}, 5, true) // It has no more.
	r.f(Appended{End: 8}, 5, false)
	r.f(Cut{0, 4}, 4, false)
	r.f(Cut{20, 20}, 20, false) // It begins anew.
}

// reports is a leader with two followers.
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
		r.Errorf("wants %v, %v, not %v", got, ok, want)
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

// What is committed with followers, and who is in sync.
func TestLeader(t *testing.T) {
	r := leader(t, Settings{MinInSync: 2, MaxLag: 30 * time.Second})
	r.assign(0, 10, 0, false, 1, 2)
	r.says(2, 4, 0, 4, true)
	r.says(2, 10, 0, 10, true)
	r.f(Appended{12, r.now}, 10, false)
	if r.Wishes() {
		t.Error("asks for somebody who was not heard")
	}

	// The third one comes near. The commit point waits for it, and it joins when it
	// has all that is committed.
	r.says(3, 10, 0, 10, false)
	if r.Wishes() {
		t.Error("asks for somebody who was never caught up")
	}
	r.says(3, 12, 0, 10, false)
	r.says(2, 12, 0, 12, true)
	r.f(Appended{13, r.now}, 12, false)
	r.says(2, 13, 0, 12, false)
	if !r.Wishes() {
		t.Error("does not ask for somebody who has all that is committed")
	}
	w := r.wish(1, 2, 3)
	r.wish()
	r.after(time.Minute)
	r.f(Passed{r.now}, 12, false) // It may have been let in: it has to have what is committed.
	if r.Answered(Wish{}, true) || r.Committed() != 12 {
		t.Error("takes another's answer")
	}
	if !r.Answered(w, true) || r.Committed() != 13 {
		t.Error("waits for somebody who was refused")
	}
	r.says(3, 13, 0, 13, false)
	r.wish() // Not at once again.
	r.after(2 * time.Second)
	r.says(3, 13, 0, 13, false)
	r.wish(1, 2, 3)
	r.assign(1, 13, 13, false, 1, 2, 3)
	r.wish()

	// Who lacks something for too long goes. Who lacks nothing stays, silent or not.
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
	r.f(Passed{r.now}, 13, false) // Nobody has decided it yet.
	r.assign(2, 14, 14, true, 1, 2)

	// With too few in sync nothing is committed.
	r.assign(3, 14, 14, false, 1)
	if !r.TooFewInSync() {
		t.Error("one of three is enough")
	}
	r.f(Appended{15, r.now}, 14, false)
	r.f(Configured{Settings{MinInSync: 1, MaxLag: 30 * time.Second}}, 15, true)
}

// Clients may read from followers that are in sync and have what they want.
func TestNearest(t *testing.T) {
	r := leader(t, Settings{MinInSync: 1, MaxLag: time.Minute})
	r.assign(0, 10, 0, false, 1, 2, 3)
	f := func(from model.Offset, near []model.NodeID, want model.NodeID) {
		t.Helper()
		if got := r.Nearest(from, func(id model.NodeID) bool { return slices.Contains(near, id) }); got != want {
			t.Errorf("from %d near %v: %d, want %d", from, near, got, want)
		}
	}
	f(0, nodes(2, 3), model.NoNode) // Nothing is known of them.
	r.says(2, 5, 0, 0, false)
	r.says(3, 7, 0, 5, true)
	f(0, nodes(2, 3), 3)
	f(5, nodes(2), 2)
	f(6, nodes(2), model.NoNode)
	f(6, nodes(2, 3), 3)
	r.assign(1, 10, 5, false, 1, 2)
	f(0, nodes(3), model.NoNode)
}

// A partition with one copy goes on while it gets two more.
func TestAdding(t *testing.T) {
	r := steps{t, New(1, Settings{MinInSync: 2}, 0)}
	a := Assignment{Leader: 1, Members: nodes(1), Replicas: nodes(1, 2, 3), Adding: 2}
	r.f(Assigned{a, 5, 5}, 5, true)
	a.Adding = 0
	r.f(Assigned{a, 6, 6}, 5, false)
}

// With durability=fsync what followers have on disk counts.
func TestSyncedFollowers(t *testing.T) {
	r := leader(t, fsync.Settings)
	r.assign(0, 10, 0, false, 1, 2)
	r.says(2, 10, 6, 6, true)
	r.f(Configured{Settings{MinInSync: 1, MaxLag: 30 * time.Second}}, 10, true)
	r.f(fsync, 10, false)
	r.after(time.Minute)
	r.f(Passed{r.now}, 10, false)
	r.wish() // It was in sync when the epoch began: its time begins now.
	r.after(time.Minute)
	r.says(2, 10, 6, 10, false)
	r.wish(1) // A disk that hangs does not stop the others.
}

// A follower that is always a little behind a busy leader stays in sync.
func TestAlwaysBehind(t *testing.T) {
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

// A report from an earlier life of a node, or of a node without a replica, counts nothing.
func TestLives(t *testing.T) {
	r := leader(t, Settings{MinInSync: 1, MaxLag: 30 * time.Second})
	r.assign(0, 10, 0, false, 1, 2)
	r.says(2, 5, 0, 5, true)
	r.f(Reported{Follower{2, 6}, 10, 10, r.now}, 5, false)
	r.f(Reported{Follower{4, 7}, 10, 10, r.now}, 5, false)
	r.f(Reported{Follower{2, 8}, 7, 0, r.now}, 7, true)
	if r.Replicates(4) || !r.Replicates(3) {
		t.Error("does not know who replicates")
	}
}
