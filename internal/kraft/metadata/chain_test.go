package metadata

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

// In a chain each replica fetches from its predecessor. A replica outside the ISR fetches from the tail.
func TestChainReplicaFetchesFromPredecessor(t *testing.T) {
	p := &Partition{Leader: 3, Replicas: []model.NodeID{1, 2, 3, 4, 5}, ISR: []model.NodeID{5, 1, 3}}
	if got := p.Chain(); !slices.Equal(got, []model.NodeID{3, 1, 5}) {
		t.Error(got)
	}
	for self, want := range map[model.NodeID]model.NodeID{3: model.NoNode, 1: 3, 5: 1, 2: 5, 4: 5, 9: model.NoNode} {
		if got := p.Predecessor(self); got != want {
			t.Errorf("%d fetches from %d, want %d", self, got, want)
		}
	}
	p.Leader = model.NoNode
	if got := p.Predecessor(1); got != model.NoNode {
		t.Error(got)
	}
}
