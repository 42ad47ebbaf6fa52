package raft

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func machineAt(epoch model.Epoch, voters int) *Machine {
	var all []Voter
	for i := range voters {
		all = append(all, Voter{Replica: Replica{ID: model.NodeID(i + 1)}})
	}
	o := Options{Self: all[0].Replica, Random: rand.New(rand.NewPCG(1, 1)), ElectionTimeout: time.Second, FetchTimeout: time.Second}
	return New(o, PersistentState{Epoch: epoch, Voted: NoReplica()}, Position{}, all, time.Unix(0, 0))
}

func TestRequestsCannotExhaustEpochs(t *testing.T) {
	for _, c := range []struct {
		own, requested model.Epoch
		accepted       bool
	}{
		{5, 1_000_005, true},
		{5, math.MaxInt32, false},
		{5, math.MaxInt32 - 1, false},
		{1 << 30, 1<<30 + 1, true},
		{1 << 30, 1<<30 + 2, false},
		{math.MaxInt32 - 1, math.MaxInt32, false},
	} {
		for _, kind := range []Kind{PreVote, Vote, BeginEpoch, EndEpoch} {
			m := machineAt(c.own, 3)
			a := m.Serve(time.Unix(0, 0), Request{Kind: kind, From: Replica{ID: 2}, To: Replica{ID: 1}, Epoch: c.requested})
			if adopted := m.PersistentState().Epoch == c.requested; adopted != c.accepted || (a.Error == wire.None) != c.accepted {
				t.Errorf("request %d with epoch %d at epoch %d: %v, now at epoch %d", kind, c.requested, c.own, a.Error, m.PersistentState().Epoch)
			}
		}
	}
}

// A node of an earlier release may still report the last epoch.
func TestResponsesCannotExhaustEpochs(t *testing.T) {
	m := machineAt(5, 3)
	m.HandleResponse(time.Unix(0, 0), Request{Kind: PreVote, Epoch: 5}, Response{Error: wire.FencedLeaderEpoch, Epoch: math.MaxInt32, Leader: model.NoNode})
	if got := m.PersistentState().Epoch; got != 5 {
		t.Errorf("epoch %d, want 5", got)
	}
}

func TestElectionsDoNotOverflow(t *testing.T) {
	m := machineAt(math.MaxInt32, 1)
	m.Tick(time.Unix(60, 0))
	if got := m.PersistentState().Epoch; got != math.MaxInt32 || m.Role() == Leader {
		t.Errorf("epoch %d, role %d", got, m.Role())
	}
}

// A leader whose disk hangs ends its epoch before its own state shows that, and other voters may hear of it later.
func TestVoterDoesNotReturnToALeaderThatResigned(t *testing.T) {
	m, now, self, leader := machineAt(5, 3), time.Unix(0, 0), Replica{ID: 1}, Replica{ID: 2}
	m.Serve(now, Request{Kind: BeginEpoch, From: leader, To: self, Epoch: 5})
	m.Serve(now, Request{Kind: EndEpoch, From: leader, To: self, Epoch: 5, Successors: []Replica{self}})
	m.Tick(now)
	m.HandleResponse(now, Request{Kind: PreVote, To: leader, Epoch: 5}, Response{Epoch: 5, Leader: leader.ID})
	m.HandleResponse(now, Request{Kind: PreVote, To: Replica{ID: 3}, Epoch: 5}, Response{Epoch: 5, Leader: model.NoNode, Granted: true})
	if m.Role() != Candidate {
		t.Errorf("role %d, state %+v", m.Role(), m.PersistentState())
	}
}
