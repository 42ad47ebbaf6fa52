package survey

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/wire"
)

func TestControllerIsDownOnceItHasStoppedFetching(t *testing.T) {
	r := wire.NewDescribeQuorumResponse()
	log := wire.Extend(&wire.Extend(&r.Topics).Partitions)
	log.CurrentVoters = []wire.DescribeQuorumResponseReplicaState{
		{ReplicaID: 1, LastFetchTimestamp: 10_000},
		{ReplicaID: 2, LastFetchTimestamp: 7_000},
		{ReplicaID: 3, LastFetchTimestamp: 6_999},
		{ReplicaID: 4, LastFetchTimestamp: 1_000},
	}
	// Node 4 has returned with a new disk, and so fetches as an observer.
	log.Observers = []wire.DescribeQuorumResponseReplicaState{{ReplicaID: 4, LastFetchTimestamp: 9_900}}

	for id, want := range map[int32]bool{1: false, 2: false, 3: true, 4: false, 5: true} {
		if got := IsControllerDown(&snapshot.Quorum{DescribeQuorumResponse: r}, id); got != want {
			t.Errorf("node %d: got %t, want %t", id, got, want)
		}
	}
}
