package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// maxAltered bounds the partitions that one request changes, to Kafka's atomic batch limit. The rest get
// OPERATION_NOT_ATTEMPTED and are retried.
const maxAltered = 10_000

// AlterPartition handles a leader's ISR changes. Each partition is handled independently, and its partition epoch
// identifies the state that the leader saw.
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
	if v.Leader != from { // A completed reassignment removed the leader.
		answer.ErrorCode = int16(wire.NewLeaderElected)
		return records, answer
	}
	answer.LeaderID, answer.LeaderEpoch, answer.Isr = int32(v.Leader), int32(v.LeaderEpoch), ints(v.ISR)
	answer.LeaderRecoveryState, answer.PartitionEpoch = v.Recovery, v.PartitionEpoch
	return records, answer
}

// wanted returns the requested ISR. Before version 3 its members have no broker epochs.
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

// anyEpoch means that the leader does not know a member's broker epoch.
const anyEpoch = -1

// refuseISR returns the error that rejects an ISR change, or None.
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
		return wire.NotController // The leader has newer metadata, so another controller is active.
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

// checkEpoch rejects a request with a stale broker epoch.
func checkEpoch(image *metadata.Image, id int32, epoch int64) wire.ErrorCode {
	if b := image.Broker(model.NodeID(id)); b == nil || b.Epoch != epoch {
		return wire.StaleBrokerEpoch
	}
	return wire.None
}
