package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// AssignReplicasToDirs takes note of where a broker's replicas lie (KIP-858). One
// that lies in a directory that is offline leads nothing.
func (r Rules) AssignReplicasToDirs(image *metadata.Image, q *wire.AssignReplicasToDirsRequest) ([]metadata.Record, *wire.AssignReplicasToDirsResponse) {
	answer := wire.NewAssignReplicasToDirsResponse()
	if answer.ErrorCode = int16(checkEpoch(image, q.BrokerID, q.BrokerEpoch)); answer.ErrorCode != 0 {
		return nil, answer
	}
	var records []metadata.Record
	a := assigner{image, r.policies(image), once{}}
	for i := range q.Directories {
		dir := &q.Directories[i]
		inDir := wire.AssignReplicasToDirsResponseDirectoryData{ID: dir.ID}
		for j := range dir.Topics {
			topic := wire.AssignReplicasToDirsResponseTopicData{TopicID: dir.Topics[j].TopicID}
			for _, p := range dir.Topics[j].Partitions {
				made, refused := a.assign(model.NodeID(q.BrokerID), topic.TopicID, p.PartitionIndex, dir.ID)
				records = append(records, made...)
				topic.Partitions = append(topic.Partitions, wire.AssignReplicasToDirsResponsePartitionData{
					PartitionIndex: p.PartitionIndex, ErrorCode: int16(refused),
				})
			}
			inDir.Topics = append(inDir.Topics, topic)
		}
		answer.Directories = append(answer.Directories, inDir)
	}
	return records, answer
}

// assigner decides about the replicas of one request.
type assigner struct {
	image    *metadata.Image
	policies func(*metadata.Topic) policy
	seen     once
}

func (a assigner) assign(self model.NodeID, topic model.TopicID, index int32, dir model.UUID) ([]metadata.Record, wire.ErrorCode) {
	t := a.image.TopicByID(topic)
	switch {
	case t == nil:
		return nil, wire.UnknownTopicID
	case index < 0 || int(index) >= len(t.Partitions):
		return nil, wire.UnknownTopicOrPartition
	case !a.seen.first(topic, index):
		return nil, wire.InvalidRequest
	}
	v := revise(a.image, a.policies(t), t, index)
	i := slices.Index(v.Replicas, self)
	if i < 0 {
		return nil, wire.NotLeaderOrFollower
	}
	if dir == LostDirectory {
		if slices.Equal(v.ISR, []model.NodeID{self}) {
			return nil, wire.EligibleLeadersNotAvailable // What is left there can still be mended.
		}
		v.lost = []model.NodeID{self}
	}
	if !isOnline(v.from, self, a.image.Broker(self).Directories) && len(v.Replicas) > 1 {
		v.LastKnownELR = without(v.LastKnownELR, []model.NodeID{self}) // What begins anew must not lead those that have something.
	}
	v.Directories = make([]model.UUID, len(v.Replicas))
	copy(v.Directories, v.from.Directories)
	v.Directories[i] = dir
	if v.Leader == model.NoNode && len(v.Replicas) == 1 {
		v.ISR = []model.NodeID{self} // Nobody else has anything of it.
	}
	if !v.able(self) {
		v.ISR = without(v.ISR, []model.NodeID{self})
	}
	return v.conclude(), wire.None
}

// once are the partitions that a request has named: each is decided about on
// the state before the request, so none can be decided about twice.
type once map[onceKey]struct{}

type onceKey struct {
	topic model.TopicID
	index int32
}

// first reports whether a partition is named for the first time.
func (o once) first(topic model.TopicID, index int32) bool {
	k := onceKey{topic, index}
	_, again := o[k]
	o[k] = struct{}{}
	return !again
}
