package isr

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Follower 2 hangs while its broker keeps sending heartbeats, and broker 3 fails and returns every 25 s. The
// resulting ISR changes and new epochs under the same leader must not reset the lag timer of the hung follower.
func TestHungFollowerLeavesISRDespiteNewEpochs(t *testing.T) {
	for _, bump := range []bool{false, true} {
		now := time.Unix(1000, 0)
		r := New(1, Settings{MinInSync: 1, MaxLag: 30 * time.Second}, 0)
		a := Assignment{Epoch: 1, PartitionEpoch: 1, Leader: 1, ISR: []model.NodeID{1, 2, 3}, Replicas: []model.NodeID{1, 2, 3}}
		assign := func(members ...model.NodeID) {
			a.PartitionEpoch++
			if bump && len(members) < len(a.ISR) {
				a.Epoch++
			}
			a.ISR = members
			r.Handle(Assigned{Assignment: a, End: 10, Synced: 10})
		}
		r.Handle(Assigned{Assignment: a})
		r.Handle(Appended{End: 10, Now: now})
		gone := time.Duration(0)
		for s := time.Duration(0); s < 10*time.Minute && gone == 0; s += time.Second {
			r.Handle(Tick{now.Add(s)})
			second := int(s/time.Second) % 25
			if second == 10 && len(a.ISR) == 3 {
				assign(1, 2)
			}
			if second < 10 || second > 15 {
				r.Handle(FollowerFetched{Follower: Follower{3, 1}, End: 10, Synced: 10, Now: now.Add(s)})
			}
			if w, ok := r.ProposeChange(); ok {
				var members []model.NodeID
				for _, m := range w.ISR {
					members = append(members, m.ID)
				}
				if len(members) == 1 || members[1] != 2 {
					gone = s
				}
				assign(members...) // The controller accepts the change.
			}
		}
		if gone == 0 {
			t.Errorf("new epoch per failure: %v: the hung follower stays in the ISR and blocks acks=all", bump)
		}
	}
}
