package serving

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
)

func TestStoppingLeaderAwaitsPossibleCommits(t *testing.T) {
	f := func(inSync, minISR int, want Answer, elr ...model.NodeID) {
		t.Helper()
		replicas := []model.NodeID{0, 1, 2}
		q := Question{Kind: LeaderWrite, MinISR: minISR, Partition: &metadata.Partition{Replicas: replicas, ISR: replicas[:inSync], ELR: elr}}
		if got := (View{State: &State{Stopping: true}}).Decide(q); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	f(1, 1, Serve)
	f(1, 2, Wait, 1)
	f(2, 2, Wait)
	f(2, 3, Serve)
	f(3, 4, Wait)
}

// No follower has fetched recently, because each response takes long to cross the link.
func TestOutrunFollowersDelayOnlyOtherPartitions(t *testing.T) {
	f := func(key int32, secondLag time.Duration, want Answer) {
		t.Helper()
		var report nodehealth.LagReport
		report.Add(7, 1, time.Minute)
		report.Add(7, 2, secondLag)
		v := View{State: &State{}, Peers: &world{}, Now: start}
		v.StartLeases(start)
		v.BeginRound(Round{Lags: report.Entries()}, start)
		if got := v.Decide(Question{Kind: LeaderWrite, Key: key, Partition: &metadata.Partition{ISR: []model.NodeID{0, 1, 2}}}); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	f(7, time.Second, Serve)
	f(7, time.Second/2, Wait)
	f(8, time.Second, Wait)
}

func TestOnlyLeasesShortenAFollowersWait(t *testing.T) {
	without, with := State{}, State{lease: lease{until: 1}}
	if got := without.FollowerWait(time.Minute); got != time.Minute {
		t.Errorf("without leases: %v", got)
	}
	if long, short := with.FollowerWait(time.Minute), with.FollowerWait(time.Millisecond); long >= ContactWindow || short != time.Millisecond {
		t.Errorf("with leases: %v and %v", long, short)
	}
}

func TestOnlyALeaderWithAQuietFollowerHoldsABatch(t *testing.T) {
	f := func(name string, want bool, changes ...change) {
		t.Helper()
		s := newSituation(changes...)
		if got := (View{State: &s.State, Peers: &s.peers, Now: start}).HoldsBatch(s.Partition); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
	quiet := silent(1, ContactWindow+time.Millisecond)
	f("all followers fetch", false)
	f("a follower is quiet", true, quiet)
	f("the quiet follower is not in the ISR", false, quiet, inSync(0, 2))
	f("another node leads", false, quiet, func(s *situation) { s.Partition.Leader = 2 })
	f("the partition is deleted", false, quiet, func(s *situation) { s.Partition = nil })
	f("there are no leases", false, quiet, func(s *situation) { s.lease = lease{} })
}

func TestOnlyANodeWithoutPeersSendsOldConnectionsElsewhere(t *testing.T) {
	f := func(name string, isIsolated bool, unreachedFor, connectedFor time.Duration, want bool) {
		t.Helper()
		s, now := newSituation(), start+time.Hour
		if !isIsolated {
			now = start
		}
		s.peers.reachedAt = now - unreachedFor
		if got := (View{State: &s.State, Peers: &s.peers, Now: now}).SendsElsewhere(connectedFor); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
	f("the node has its lease", false, 20*time.Second, time.Minute, false)
	f("a peer has just reached it", true, 0, time.Minute, false)
	f("the connection is young", true, 20*time.Second, 5*time.Second, false)
	f("the connection is old", true, 20*time.Second, 6*time.Second, true)
	f("the fault is old too", true, 10*time.Minute, maxStay+time.Second, true)
}
