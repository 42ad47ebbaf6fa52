package simulation

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

func TestStoppingLeaderMakesConsumersRefreshMetadata(t *testing.T) {
	withOneController(t, func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 3, nil)
		q := wire.NewFetchRequest()
		q.MaxWaitMs, q.MinBytes, q.SessionEpoch = 3000, 1<<20, -1
		topic := wire.Extend(&q.Topics)
		topic.TopicID = w.id
		for _, p := range c.partitionsOf(t, w.topic) {
			if p.LeaderID == c.idOf(2) {
				x := wire.Extend(&topic.Partitions)
				x.Partition, x.CurrentLeaderEpoch, x.PartitionMaxBytes = p.PartitionIndex, p.LeaderEpoch, 1<<20
			}
		}
		time.Sleep(time.Second)
		stopped := make(chan error, 1)
		time.AfterFunc(time.Second, func() { stopped <- c.nodes[2].stop() })
		got := request[*wire.FetchResponse](t, c, 2, q).Responses[0].Partitions[0]
		must(t, <-stopped)
		if code := wire.ErrorCode(got.ErrorCode); code != wire.NotLeaderOrFollower || got.CurrentLeader.LeaderID >= 0 {
			t.Errorf("the consumer gets %v with the leader %+v", code, got.CurrentLeader)
		}
	})
}
