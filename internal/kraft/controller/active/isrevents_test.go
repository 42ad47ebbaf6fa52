package active

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// An unclean election is counted, and is not reported as good news.
func TestUncleanElectionIsNotBackOnline(t *testing.T) {
	replicas := []model.NodeID{2, 3}
	offline := &metadata.Partition{Leader: model.NoNode, Replicas: replicas}
	for unclean := range 2 {
		var e EventLog
		var c partitionChanges
		elected := &metadata.Partition{Leader: 3, Replicas: replicas, ISR: replicas[1:], UncleanEpoch: model.Epoch(unclean)}
		e.count(true, offline, elected)
		c.add(model.Partition{Topic: "t"}, offline, elected)
		if n := e.Counters.UncleanElections.Load(); int(n) != unclean || len(c.online) != 1-unclean {
			t.Errorf("unclean epoch %d: %d unclean elections, back online: %v", unclean, n, c.online)
		}
	}
}
