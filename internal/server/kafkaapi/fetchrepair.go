package kafkaapi

import (
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// serveRepairFetch returns verified batches of one partition to a node that repairs its own
// replica. Unlike a follower's fetch, any replica serves it and it does not affect the ISR.
func (h *fetchHandler) serveRepairFetch(c *call, q *wire.FetchRequest) {
	c.quotaExempt = true
	r := wire.NewFetchResponse()
	if len(q.Topics) != 1 || len(q.Topics[0].Partitions) != 1 {
		r.ErrorCode = int16(wire.InvalidRequest)
		h.responder.reply(c, r)
		return
	}
	in, t := &q.Topics[0].Partitions[0], wire.Extend(&r.Responses)
	t.TopicID = q.Topics[0].TopicID
	out := wire.Extend(&t.Partitions)
	out.PartitionIndex = in.Partition
	out.ErrorCode = h.responder.codeOf(h.readForRepair(t.TopicID, in, out), c)
	h.responder.reply(c, r)
}

func (h *fetchHandler) readForRepair(topic model.TopicID, in *wire.FetchRequestFetchPartition, out *wire.FetchResponsePartitionData) error {
	replica, err := h.replicas.replicaOf(h.image().TopicByID(topic), in.Partition)
	if err != nil {
		return err
	}
	out.LogStartOffset = int64(replica.Log().Start())
	// Read cleanedEnd before the batches and removedEnd after them, so that both offsets are valid for the batches even
	// if the log cleaner runs meanwhile.
	cleanedEnd := h.replicas.CleanedEnd(replica.ID)
	got, removedEnd, err := replica.ReadForRepair(model.Offset(in.FetchOffset), int(min(in.PartitionMaxBytes, int32(h.config.FetchMaxBytes))))
	if err != nil {
		return err
	}
	out.Records, out.RemovedEndOffset, out.CleanedEndOffset = got.Batches, int64(removedEnd), int64(cleanedEnd)
	for _, t := range got.Aborted {
		aborted := wire.Extend(&out.AbortedTransactions)
		aborted.ProducerID, aborted.FirstOffset = int64(t.ProducerID), int64(t.First)
	}
	return nil
}
