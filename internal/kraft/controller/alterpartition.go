package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// maxAltered bounds the partitions that one request changes; the others are not
// attempted, and asked for again. It is what Kafka fits into one atomic batch.
const maxAltered = 10_000

// AlterPartition decides about the in-sync sets that a leader wants. Each
// partition stands for itself; its epoch says which state the leader has seen.
func (r Rules) AlterPartition(image *metadata.Image, q *wire.AlterPartitionRequest) ([]metadata.Record, *wire.AlterPartitionResponse) {
	answer := wire.NewAlterPartitionResponse()
	if answer.ErrorCode = int16(checkEpoch(image, q.BrokerID, q.BrokerEpoch)); answer.ErrorCode != 0 {
		return nil, answer
	}
	var records []metadata.Record
	policies, seen := r.policies(image), once{}
	for i := range q.Topics {
		asked := &q.Topics[i]
		t := image.TopicByID(asked.TopicID)
		out := wire.AlterPartitionResponseTopicData{TopicID: asked.TopicID}
		for j := range asked.Partitions {
			var a wire.AlterPartitionResponsePartitionData
			switch {
			case !seen.first(asked.TopicID, asked.Partitions[j].PartitionIndex):
				a.ErrorCode = int16(wire.InvalidRequest)
			case len(records) >= maxAltered:
				a.ErrorCode = int16(wire.OperationNotAttempted)
			default:
				var made []metadata.Record
				made, a = r.alterPartition(image, policies, t, model.NodeID(q.BrokerID), &asked.Partitions[j])
				records = append(records, made...)
			}
			a.PartitionIndex = asked.Partitions[j].PartitionIndex
			out.Partitions = append(out.Partitions, a)
		}
		answer.Topics = append(answer.Topics, out)
	}
	return records, answer
}

func (r Rules) alterPartition(
	image *metadata.Image, policies func(*metadata.Topic) policy, t *metadata.Topic, from model.NodeID, q *wire.AlterPartitionRequestPartitionData,
) (records []metadata.Record, answer wire.AlterPartitionResponsePartitionData) {
	isr := wanted(q)
	if refused := r.refuseISR(image, t, from, q, isr); refused != wire.None {
		answer.ErrorCode = int16(refused)
		return nil, answer
	}
	v := revise(image, policies(t), t, q.PartitionIndex)
	v.ISR, v.Recovery = make([]model.NodeID, len(isr)), q.LeaderRecoveryState
	for i, m := range isr {
		v.ISR[i] = model.NodeID(m.BrokerID)
	}
	records = v.conclude()
	if v.Leader != from { // The end of a reassignment took it away.
		answer.ErrorCode = int16(wire.NewLeaderElected)
		return records, answer
	}
	answer.LeaderID, answer.LeaderEpoch, answer.Isr = int32(v.Leader), int32(v.LeaderEpoch), ints(v.ISR)
	answer.LeaderRecoveryState, answer.PartitionEpoch = v.Recovery, v.PartitionEpoch
	return records, answer
}

// wanted is the in-sync set of a request; before version 3 its members have no
// epochs.
func wanted(q *wire.AlterPartitionRequestPartitionData) []wire.AlterPartitionRequestBrokerState {
	if len(q.NewIsr) == 0 {
		return q.NewIsrWithEpochs
	}
	out := make([]wire.AlterPartitionRequestBrokerState, len(q.NewIsr))
	for i, n := range q.NewIsr {
		out[i] = wire.AlterPartitionRequestBrokerState{BrokerID: n, BrokerEpoch: anyEpoch}
	}
	return out
}

// anyEpoch is the epoch of a member whose leader does not know it.
const anyEpoch = -1

// refuseISR returns why a leader does not get the in-sync set it wants, or None.
func (r Rules) refuseISR(
	image *metadata.Image, t *metadata.Topic, from model.NodeID, q *wire.AlterPartitionRequestPartitionData, isr []wire.AlterPartitionRequestBrokerState,
) wire.ErrorCode {
	if t == nil {
		return wire.UnknownTopicID
	}
	if q.PartitionIndex < 0 || int(q.PartitionIndex) >= len(t.Partitions) {
		return wire.UnknownTopicOrPartition
	}
	p := t.Partitions[q.PartitionIndex]
	switch {
	case q.LeaderEpoch > int32(p.LeaderEpoch) || q.PartitionEpoch > p.PartitionEpoch:
		return wire.NotController // The leader has seen what we have not: another controller decides now.
	case q.LeaderEpoch < int32(p.LeaderEpoch):
		return wire.FencedLeaderEpoch
	case from != p.Leader:
		return wire.InvalidRequest
	case q.PartitionEpoch < p.PartitionEpoch:
		return wire.InvalidUpdateVersion
	case !areReplicas(p, isr) || !slices.ContainsFunc(isr, func(m wire.AlterPartitionRequestBrokerState) bool { return model.NodeID(m.BrokerID) == from }):
		return wire.InvalidRequest
	case q.LeaderRecoveryState != 0 && (q.LeaderRecoveryState != recovering || p.Recovery != recovering || len(isr) > 1):
		return wire.InvalidRequest
	}
	for _, m := range isr {
		b := image.Broker(model.NodeID(m.BrokerID))
		if !serves(b, p) || m.BrokerEpoch != anyEpoch && m.BrokerEpoch != b.Epoch {
			return wire.IneligibleReplica
		}
		if !slices.Contains(p.ISR, b.ID) && r.outranked(image, p, b.ID) {
			return wire.IneligibleReplica // It may have caught up, but it cannot append the next record.
		}
	}
	return wire.None
}

// areReplicas reports whether all members are replicas, and none comes twice.
func areReplicas(p *metadata.Partition, isr []wire.AlterPartitionRequestBrokerState) bool {
	seen := make([]bool, len(p.Replicas))
	for _, m := range isr {
		i := slices.Index(p.Replicas, model.NodeID(m.BrokerID))
		if i < 0 || seen[i] {
			return false
		}
		seen[i] = true
	}
	return true
}

// checkEpoch refuses what an old incarnation of a broker says.
func checkEpoch(image *metadata.Image, id int32, epoch int64) wire.ErrorCode {
	if b := image.Broker(model.NodeID(id)); b == nil || b.Epoch != epoch {
		return wire.StaleBrokerEpoch
	}
	return wire.None
}
