package serving

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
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
