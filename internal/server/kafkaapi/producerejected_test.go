package kafkaapi

import (
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func TestBatchesShareTheErrorOfARejectedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		c := n.dial()
		expect := func(sequence int32, want wire.ErrorCode) {
			t.Helper()
			b := batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: sequence}}, "v")
			r := roundTrip[*wire.ProduceResponse](c, produce("t", 0, -1, b), 9).Responses[0].PartitionResponses[0]
			if got := wire.ErrorCode(r.ErrorCode); got != want || got == wire.None && r.BaseOffset != int64(sequence) {
				t.Errorf("sequence %d: %v at offset %d, want %v", sequence, got, r.BaseOffset, want)
			}
		}
		expect(0, wire.UnknownTopicOrPartition)
		n.topic("t", 1)
		expect(1, wire.UnknownTopicOrPartition) // An unknown producer could otherwise begin here.
		expect(0, wire.None)
		expect(1, wire.None)

		p, err := n.Partition(model.Partition{Topic: "t"})
		if err != nil {
			t.Fatal(err)
		}
		lead := func(epoch model.Epoch, id model.NodeID) {
			p.Assign(isr.Assignment{Epoch: epoch, PartitionEpoch: int32(epoch), Leader: id, ISR: []model.NodeID{id}, Replicas: []model.NodeID{1, 2}})
		}
		lead(1, 2)
		expect(2, wire.NotLeaderOrFollower)
		lead(2, 1)
		expect(3, wire.NotLeaderOrFollower)
		expect(4, wire.NotLeaderOrFollower)
		expect(3, wire.OutOfOrderSequenceNumber) // The producer has given the rejected batch up.
		for sequence := int32(2); sequence <= 5; sequence++ {
			expect(sequence, wire.None)
		}
	})
}
