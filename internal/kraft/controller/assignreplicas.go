package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// AssignReplicasToDirs records the log directories of a broker's replicas (KIP-858). A replica in an offline
// directory cannot lead.
func (r Rules) AssignReplicasToDirs(image *metadata.Image, q *wire.AssignReplicasToDirsRequest) ([]metadata.Record, *wire.AssignReplicasToDirsResponse) {
	resp := wire.NewAssignReplicasToDirsResponse()
	if resp.ErrorCode = int16(checkBrokerEpoch(image, q.BrokerID, q.BrokerEpoch)); resp.ErrorCode != 0 {
		return nil, resp
	}
	var records []metadata.Record
	a, marks := directoryAssigner{image, r.policies(image), partitionSet{}}, newMarks(image, explicitDirsKey)
	for i := range q.Directories {
		dir := &q.Directories[i]
		inDir := wire.AssignReplicasToDirsResponseDirectoryData{ID: dir.ID}
		for j := range dir.Topics {
			topic := wire.AssignReplicasToDirsResponseTopicData{TopicID: dir.Topics[j].TopicID}
			for _, p := range dir.Topics[j].Partitions {
				produced, rejected := a.assign(model.NodeID(q.BrokerID), topic.TopicID, p.PartitionIndex, dir.ID)
				records = append(records, produced...)
				if rejected == wire.None && r.isRequestedDirMove(image, model.NodeID(q.BrokerID), partitionKey{topic.TopicID, p.PartitionIndex}, dir.ID) {
					marks.set(topic.TopicID, p.PartitionIndex, true)
				}
				topic.Partitions = append(topic.Partitions, wire.AssignReplicasToDirsResponsePartitionData{
					PartitionIndex: p.PartitionIndex, ErrorCode: int16(rejected),
				})
			}
			inDir.Topics = append(inDir.Topics, topic)
		}
		resp.Directories = append(resp.Directories, inDir)
	}
	return append(records, marks.records()...), resp
}

// directoryAssigner handles the replicas of one request.
type directoryAssigner struct {
	image    *metadata.Image
	policies func(*metadata.Topic) electionPolicy
	seen     partitionSet
}

func (a directoryAssigner) assign(self model.NodeID, topic model.TopicID, index int32, dir model.UUID) ([]metadata.Record, wire.ErrorCode) {
	t := a.image.TopicByID(topic)
	switch {
	case t == nil:
		return nil, wire.UnknownTopicID
	case index < 0 || int(index) >= len(t.Partitions):
		return nil, wire.UnknownTopicOrPartition
	case !a.seen.addIfAbsent(topic, index):
		return nil, wire.InvalidRequest
	}
	v := newPartitionUpdate(a.image, a.policies(t), t, index)
	i := slices.Index(v.Replicas, self)
	if i < 0 {
		return nil, wire.NotLeaderOrFollower
	}
	if dir == LostDirectory {
		if slices.Equal(v.ISR, []model.NodeID{self}) {
			return nil, wire.EligibleLeadersNotAvailable // The last in-sync replica may still be repairable.
		}
		v.losses = map[model.NodeID]election.Loss{self: election.LogGone}
	}
	if !isOnline(v.original, self, a.image.Broker(self).Directories) && len(v.Replicas) > 1 {
		v.LastKnownELR = without(v.LastKnownELR, []model.NodeID{self}) // A recreated, empty replica must not lead replicas that have data.
	}
	v.Directories = make([]model.UUID, len(v.Replicas))
	copy(v.Directories, v.original.Directories)
	v.Directories[i] = dir
	if v.Leader == model.NoNode && len(v.Replicas) == 1 {
		v.ISR = []model.NodeID{self} // No other replica exists.
	}
	if !v.canLead(self) {
		v.ISR = without(v.ISR, []model.NodeID{self})
	}
	return v.build(), wire.None
}

// partitionSet is the set of partitions seen in a request. A partition may appear only once, because each is
// evaluated against the image from before the request.
type partitionSet map[partitionKey]struct{}

type partitionKey struct {
	topic model.TopicID
	index int32
}

// addIfAbsent adds a partition to the set, and reports whether it was absent.
func (o partitionSet) addIfAbsent(topic model.TopicID, index int32) bool {
	k := partitionKey{topic, index}
	_, exists := o[k]
	o[k] = struct{}{}
	return !exists
}
