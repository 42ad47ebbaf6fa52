package isr

import (
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

func TestNewLeaderKnowsWhichFollowersWereInSync(t *testing.T) {
	r := New(1, Settings{MinInSync: 1}, 0)
	for i, members := range [][]model.NodeID{{2, 1, 3}, {2, 1}, {1}} {
		r.Handle(Assigned{Assignment: Assignment{
			Epoch: model.Epoch(i), Leader: members[0], ISR: members, Replicas: []model.NodeID{1, 2, 3, 4, 5},
			Demoted: []model.NodeID{5}, MetadataEnd: model.Offset(100 * (i + 1)),
		}})
	}
	for f, want := range map[Follower]bool{{1, 10}: true, {2, 10}: true, {3, 10}: true, {3, 150}: false, {3, -1}: false, {4, 10}: false, {5, 10}: true} {
		if r.IsExemptFromThrottle(f) != want {
			t.Errorf("%+v: want %t", f, want)
		}
	}
}
