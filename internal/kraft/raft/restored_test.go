package raft

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Voters 1 and 3 elected a leader in epoch 6 and committed records, and then voter 1 was restored to epoch 5.
func TestRestoredVoterWaitsForAllOthers(t *testing.T) {
	start := time.Unix(0, 0)
	stale, newest := Position{Epoch: 5, Offset: 10}, Position{Epoch: 6, Offset: 20}
	var m *Machine
	restore := func() {
		m = machineAt(5, 3)
		m.opts.UnanimousUntil = start.Add(time.Minute)
	}
	check := func(now time.Time, kind Kind, from model.NodeID, epoch model.Epoch, last Position, want bool) {
		t.Helper()
		if got := m.Serve(now, Request{Kind: kind, From: Replica{ID: from}, To: Replica{ID: 1}, Epoch: epoch, Last: last}).Granted; got != want {
			t.Errorf("request %d of voter %d in epoch %d: granted is %v", kind, from, epoch, got)
		}
	}
	restore()
	check(start, PreVote, 2, 5, stale, false)
	check(start, Vote, 2, 6, stale, false)
	check(start, PreVote, 3, 6, newest, true)
	check(start, PreVote, 2, 6, stale, false)
	check(start, Vote, 3, 6, newest, false)
	check(start, Vote, 3, 7, newest, true)

	restore()
	check(start.Add(time.Minute), PreVote, 2, 5, stale, true)
}
