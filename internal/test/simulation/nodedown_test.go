package simulation

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

func TestMetadataVersion0OmitsReplicasThatAreDown(t *testing.T) {
	withQueue(t, nil, func(t *testing.T, c *Cluster, w *writer) {
		must(t, c.nodes[2].stop())
		time.Sleep(15 * time.Second)
		q := wire.NewMetadataRequest()
		wire.Extend(&q.Topics).Name = &w.topic
		for version, want := range []wire.ErrorCode{wire.ReplicaNotAvailable, wire.None} {
			r, err := peers.As[*wire.MetadataResponse](w.request(c.seeds[0], wire.UpTo{Request: q, Version: int16(version)}))
			must(t, err)
			if p := r.Topics[0].Partitions[0]; wire.ErrorCode(p.ErrorCode) != want || len(p.ReplicaNodes) != 2+version || p.LeaderID < 0 {
				t.Errorf("version %d: %+v", version, p)
			}
		}
	})
}

// A node that waits for the other voters has not loaded its metadata.
func TestStartingNodeReportsNoTopicAsUnknown(t *testing.T) {
	withQueue(t, nil, func(t *testing.T, c *Cluster, w *writer) {
		must(t, stopAll(c.nodes, kill))
		c.nodes[0].start(c.rng.Uint64())
		time.Sleep(5 * time.Second)
		r, err := w.fetchAt(c.seeds[0], 0)
		if err != nil || wire.ErrorCode(r[0].ErrorCode) != wire.NotLeaderOrFollower {
			t.Errorf("%+v, %v", r, err)
		}
		must(t, c.startAll(0, c.nodes[1:]...), c.nodes[0].await())
	})
}
