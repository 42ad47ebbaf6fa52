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

// replicaTester applies inputs. After each input it checks the high watermark and whether it rose.
type replicaTester struct {
	*testing.T
	*Replica
}

func (s replicaTester) expect(in Input, committed model.Offset, rose bool) {
	s.Helper()
	if got := s.Handle(in); got != rose || s.HighWatermark() != committed {
		s.Errorf("%+v: committed %d, rose %v; want %d, %v", in, s.HighWatermark(), got, committed, rose)
	}
}

func nodes(ids ...model.NodeID) []model.NodeID { return ids }

// With one replica the high watermark follows the log end offset, or the synced offset with durability=fsync.
func TestSoleReplicaHighWatermarkFollowsLog(t *testing.T) {
	assign := func(epoch model.Epoch, leader model.NodeID, end, synced model.Offset, members ...model.NodeID) Input {
		return Assigned{Assignment{Epoch: epoch, Leader: leader, ISR: members, Replicas: members}, end, synced}
	}
	r := replicaTester{t, New(1, fsync.Settings, 5)}
	r.expect(Appended{End: 7}, 5, false)
	r.expect(assign(3, 1, 10, 8, 1), 8, true)
	r.expect(Appended{End: 12}, 8, false)
	r.expect(Synced{10}, 10, true)
	r.expect(Synced{9}, 10, false)        // An older sync changes nothing.
	r.expect(Synced{20}, 12, true)        // The high watermark never passes the log end offset.
	r.expect(Appended{End: 13}, 13, true) // The previous sync covered this append.
	r.expect(Configured{Settings{MinInSync: 1}}, 13, false)
	r.expect(Appended{End: 14}, 14, true)
	r.expect(fsync, 14, false) // The high watermark does not move back.
	r.expect(Appended{End: 30}, 20, true)
	r.expect(assign(4, 2, 30, 30, 1, 2), 20, false)
	r.expect(Synced{30}, 20, false)
	if r.IsLeader() || r.Leader() != 2 || r.Epoch() != 4 {
		t.Errorf("%+v", r)
	}
	r.expect(assign(5, 1, 30, 30, 1, 2), 20, false) // With two ISR members, the leader's own log is not enough.
	r.expect(assign(6, 1, 30, 30, 1), 30, true)
	r.expect(assign(7, model.NoNode, 30, 30), 30, false)

	r = replicaTester{t, New(1, Settings{MinInSync: 1}, 0)}
	r.expect(assign(0, 1, 4, 0, 1), 4, true)
	r.expect(Appended{End: 6}, 6, true)
	r.expect(Synced{6}, 6, false)
}

// A follower takes the high watermark from its leader, and lowers it only when its log is truncated.
func TestFollowerTakesHighWatermarkFromLeader(t *testing.T) {
	r := replicaTester{t, New(2, fsync.Settings, 0)}
	r.expect(Assigned{Assignment{Epoch: 1, Leader: 1, ISR: nodes(1, 2), Replicas: nodes(1, 2)}, 5, 5}, 0, false)
	r.expect(LeaderHighWatermark{3}, 3, true)
	r.expect(LeaderHighWatermark{2}, 3, false)
	r.expect(LeaderHighWatermark{9}, 5, true) // The high watermark is capped at the follower's log end offset.
	r.expect(Appended{End: 8}, 5, false)
	r.expect(Truncated{0, 4}, 4, false)
	r.expect(Truncated{20, 20}, 20, false) // The log restarts at a later offset.
}

// leaderTester is a leader with two followers and a clock.
type leaderTester struct {
	replicaTester
	now time.Time
}

func (r *leaderTester) advance(d time.Duration) { r.now = r.now.Add(d) }

func (r *leaderTester) fetch(id model.NodeID, end, synced, committed model.Offset, rose bool) {
	r.Helper()
	r.expect(FollowerFetched{Follower{id, 7}, end, synced, r.now, false}, committed, rose)
}

func (r *leaderTester) expectProposal(want ...model.NodeID) Change {
	r.Helper()
	w, ok := r.ProposeChange()
	var got []model.NodeID
	for _, f := range w.ISR {
		got = append(got, f.ID)
	}
	if ok != (want != nil) || !slices.Equal(got, want) {
		r.Errorf("proposed ISR %v, %v; want %v", got, ok, want)
	}
	return w
}

func (r *leaderTester) assign(partitionEpoch int32, end, committed model.Offset, rose bool, members ...model.NodeID) {
	r.Helper()
	r.expect(Assigned{Assignment{Epoch: 1, PartitionEpoch: partitionEpoch, Leader: 1, ISR: members, Replicas: nodes(1, 2, 3)}, end, end}, committed, rose)
}

func newLeaderTester(t *testing.T, s Settings) *leaderTester {
	return &leaderTester{replicaTester{t, New(1, s, 0)}, start}
}

func TestLeaderHighWatermarkAndISRChanges(t *testing.T) {
	r := newLeaderTester(t, Settings{MinInSync: 2, MaxLag: 30 * time.Second})
	r.assign(0, 10, 0, false, 1, 2)
	r.fetch(2, 4, 0, 4, true)
	r.fetch(2, 10, 0, 10, true)
	r.expect(Appended{12, r.now}, 10, false)
	if r.CanExpandISR() {
		t.Error("proposes adding a replica that has never fetched")
	}

	// The third replica has nearly caught up. The high watermark waits for it, and it joins the ISR once it has all
	// committed records.
	r.fetch(3, 10, 0, 10, false)
	if r.CanExpandISR() {
		t.Error("proposes adding a replica that has never caught up")
	}
	r.fetch(3, 12, 0, 10, false)
	r.fetch(2, 12, 0, 12, true)
	r.expect(Appended{13, r.now}, 12, false)
	r.fetch(2, 13, 0, 12, false)
	if !r.CanExpandISR() {
		t.Error("does not propose adding a replica that has reached the high watermark")
	}
	w := r.expectProposal(1, 2, 3)
	r.expectProposal()
	r.advance(time.Minute)
	r.expect(Tick{r.now}, 12, false) // The high watermark still waits for the replica, which may be in the ISR by now.
	if r.CompleteChange(Change{}, true) || r.HighWatermark() != 12 {
		t.Error("accepts the response to a different ISR change")
	}
	if !r.CompleteChange(w, true) || r.HighWatermark() != 13 {
		t.Error("the high watermark waits for a replica that the controller rejected")
	}
	r.fetch(3, 13, 0, 13, false)
	r.expectProposal() // A rejected change is not retried immediately.
	r.advance(2 * time.Second)
	r.fetch(3, 13, 0, 13, false)
	r.expectProposal(1, 2, 3)
	r.assign(1, 13, 13, false, 1, 2, 3)
	r.expectProposal()

	// A follower that lags for too long leaves the ISR. One that has all records stays, even if it does not fetch.
	r.advance(time.Hour)
	r.expect(Tick{r.now}, 13, false)
	r.expectProposal()
	r.expect(Appended{14, r.now}, 13, false)
	r.fetch(2, 14, 0, 13, false)
	r.advance(30 * time.Second)
	r.expect(Tick{r.now}, 13, false)
	r.expectProposal()
	r.advance(1)
	r.expect(Tick{r.now}, 13, false)
	w = r.expectProposal(1, 2)
	r.expect(Tick{r.now}, 13, false) // The controller has not applied the change yet.
	r.CompleteChange(w, false)
	r.expect(Tick{r.now}, 13, false) // The controller has accepted the change, but only the metadata image shrinks the ISR.
	r.assign(2, 14, 14, true, 1, 2)

	// Below min.insync.replicas the high watermark does not advance.
	r.assign(3, 14, 14, false, 1)
	if !r.UnderMinISR() {
		t.Error("an ISR of one satisfies min.insync.replicas=2")
	}
	r.expect(Appended{15, r.now}, 14, false)
	r.expect(Configured{Settings{MinInSync: 1, MaxLag: 30 * time.Second}}, 15, true)
}

// Consumers may read from followers that are in the ISR and have the requested offset.
func TestPreferredReadReplica(t *testing.T) {
	r := newLeaderTester(t, Settings{MinInSync: 1, MaxLag: time.Minute})
	r.assign(0, 10, 0, false, 1, 2, 3)
	f := func(from model.Offset, near []model.NodeID, want model.NodeID) {
		t.Helper()
		if got := r.PreferredReadReplica(from, func(id model.NodeID) bool { return slices.Contains(near, id) }); got != want {
			t.Errorf("from %d near %v: %d, want %d", from, near, got, want)
		}
	}
	f(0, nodes(2, 3), model.NoNode) // The followers have not reported their offsets yet.
	r.fetch(2, 5, 0, 0, false)
	r.fetch(3, 7, 0, 5, true)
	f(0, nodes(2, 3), 3)
	f(5, nodes(2), 2)
	f(6, nodes(2), model.NoNode)
	f(6, nodes(2, 3), 3)
	r.assign(1, 10, 5, false, 1, 2)
	f(0, nodes(3), model.NoNode)
}

// A partition with one replica stays available while a reassignment adds two more.
func TestAddingReplicasDoNotCountForMinISR(t *testing.T) {
	r := replicaTester{t, New(1, Settings{MinInSync: 2}, 0)}
	a := Assignment{Leader: 1, ISR: nodes(1), Replicas: nodes(1, 2, 3), Adding: 2}
	r.expect(Assigned{a, 5, 5}, 5, true)
	a.Adding = 0
	r.expect(Assigned{a, 6, 6}, 5, false)
}

func TestFsyncUsesSyncedOffsetsOfFollowers(t *testing.T) {
	r := newLeaderTester(t, fsync.Settings)
	r.assign(0, 10, 0, false, 1, 2)
	r.fetch(2, 10, 6, 6, true)
	r.expect(Configured{Settings{MinInSync: 1, MaxLag: 30 * time.Second}}, 10, true)
	r.expect(fsync, 10, false)
	r.advance(time.Minute)
	r.expect(Tick{r.now}, 10, false)
	r.expectProposal() // The follower was in sync when the epoch began, so its lag timer starts now.
	r.advance(time.Minute)
	r.fetch(2, 10, 6, 10, false)
	r.expectProposal(1) // A follower with a hung disk is removed from the ISR.
}

// A follower that is always a little behind a busy leader stays in sync.
func TestSlightlyLaggingFollowerStaysInISR(t *testing.T) {
	r := newLeaderTester(t, Settings{MinInSync: 1, MaxLag: 10 * time.Second})
	r.assign(0, 0, 0, false, 1, 2)
	for i := range model.Offset(100) {
		r.advance(time.Second)
		r.Handle(Appended{i + 1, r.now})
		r.Handle(FollowerFetched{Follower{2, 7}, max(0, i-4), 0, r.now, false})
		r.expectProposal()
	}
	r.advance(7 * time.Second)
	r.Handle(Tick{r.now})
	r.expectProposal(1)
}

func TestIgnoresStaleBrokerEpochsAndNonReplicas(t *testing.T) {
	r := newLeaderTester(t, Settings{MinInSync: 1, MaxLag: 30 * time.Second})
	r.assign(0, 10, 0, false, 1, 2)
	r.fetch(2, 5, 0, 5, true)
	r.expect(FollowerFetched{Follower{2, 6}, 10, 10, r.now, false}, 5, false)
	r.expect(FollowerFetched{Follower{4, 7}, 10, 10, r.now, false}, 5, false)
	r.expect(FollowerFetched{Follower{2, 8}, 7, 0, r.now, false}, 7, true)
	if r.HasReplicaOn(4) || !r.HasReplicaOn(3) {
		t.Error("Replicates disagrees with the assignment")
	}
}

// A fetch that was overtaken by a later report does not take back what that report acknowledged.
func TestUnorderedReportsLowerNothing(t *testing.T) {
	r := newLeaderTester(t, Settings{Fsync: true, MinInSync: 1, MaxLag: 30 * time.Second})
	r.assign(0, 0, 0, false, 1, 2)
	r.Handle(Appended{10, r.now})
	r.expect(FollowerFetched{Follower{2, 7}, 8, 8, r.now, true}, 0, false)
	r.expect(FollowerFetched{Follower{2, 7}, 10, 2, r.now, true}, 0, false)
	r.expect(Synced{5}, 5, true)
	r.expect(FollowerFetched{Follower{2, 8}, 10, 6, r.now, true}, 5, false) // The follower has restarted.
	r.expect(Synced{10}, 6, true)
}
