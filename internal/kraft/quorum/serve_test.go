package quorum

import (
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Kafka's followers set only MaxBytes, not PartitionMaxBytes, when they fetch the metadata log. They still get as
// many batches as fit, rather than one per round trip.
func TestFetchWithoutPartitionMaxBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.awaitVoters(3)
		c.create("a")
		leader := c.leader()
		q := wire.NewFetchRequest()
		q.ReplicaState.ReplicaID, q.MaxBytes = 9, 8<<20
		topic := wire.Extend(&q.Topics)
		topic.TopicID = model.UUID(metadata.LogTopicID())
		p := wire.Extend(&topic.Partitions)
		p.CurrentLeaderEpoch, p.LastFetchedEpoch = int32(leader.Epoch()), 0
		got := leader.Serve(t.Context(), q).(*wire.FetchResponse).Responses[0].Partitions[0]
		end := model.Offset(0)
		for b, rest, err := record.Next(got.Records); err == nil; b, rest, err = record.Next(rest) {
			end = b.End()
		}
		if want := leader.Image().End(); got.ErrorCode != 0 || end != want {
			t.Errorf("the response (error code %d) ends at offset %d, want %d", got.ErrorCode, end, want)
		}
	})
}
