package controller

import (
	"encoding/base64"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// The balancer does not undo placements that an operator or a tool has chosen. Kafka's records cannot say who chose a
// placement. Each topic therefore stores sets of partitions under the following keys of its
// [metadata.ResourcePlacement], as bitmaps in base64.
const (
	explicitReplicasKey = "replicas"
	explicitDirsKey     = "directories"
	// displacedKey holds the explicitly placed partitions that the balancer had to move into fewer racks.
	displacedKey = "displaced"
	// ownMovesKey holds the partitions whose latest reassignment the balancer started. The balancer may revert only
	// those reassignments.
	ownMovesKey = "balancer"
)

// maxMarkedPartitions is the size of the largest bitmap that fits in a record.
const maxMarkedPartitions = maxValueLength / 4 * 3 * 8

func placementResource(topic model.TopicID) metadata.Resource {
	return metadata.Resource{Type: metadata.ResourcePlacement, Name: topic.String()}
}

func decodeMarks(value string) planner.Indexes {
	set, _ := base64.StdEncoding.DecodeString(value) // Only the controller writes the value.
	return set
}

// marks collects one command's changes to the partition sets under one key, such as explicitReplicasKey, so that each
// topic gets a single record.
type marks struct {
	image  *metadata.Image
	key    string
	topics []model.TopicID
	sets   map[model.TopicID]*planner.Indexes
}

func newMarks(image *metadata.Image, key string) *marks {
	return &marks{image: image, key: key, sets: map[model.TopicID]*planner.Indexes{}}
}

func (m *marks) stored(topic model.TopicID) string {
	return m.image.Config(placementResource(topic))[m.key]
}

func (m *marks) of(topic model.TopicID) *planner.Indexes {
	if m.sets[topic] == nil {
		m.sets[topic], m.topics = new(decodeMarks(m.stored(topic))), append(m.topics, topic)
	}
	return m.sets[topic]
}

func (m *marks) set(topic model.TopicID, partition int32, member bool) {
	if partition < maxMarkedPartitions {
		m.of(topic).Set(partition, member)
	}
}

func (m *marks) records() (records []metadata.Record) {
	for _, topic := range m.topics {
		value := new(base64.StdEncoding.EncodeToString(*m.sets[topic]))
		if *value == m.stored(topic) {
			continue
		}
		if *value == "" {
			value = nil
		}
		records = append(records, metadata.Record{Message: metadata.ConfigRecord(placementResource(topic), m.key, value)})
	}
	return records
}

// markAssigned returns the record that marks new partitions as placed explicitly, or nil if count is 0.
func markAssigned(image *metadata.Image, topic model.TopicID, first, count int) []metadata.Record {
	m := newMarks(image, explicitReplicasKey)
	for i := range count {
		m.set(topic, int32(first+i), true)
	}
	return m.records()
}

// isRequestedDirMove reports whether a broker's existing replica has moved between two of its healthy directories,
// without the balancer having asked for it.
func (r Rules) isRequestedDirMove(image *metadata.Image, id model.NodeID, key partitionKey, to model.UUID) bool {
	t := image.TopicByID(key.topic)
	p, online := t.Partitions[key.index], image.Broker(id).Directories
	at := slices.Index(p.Replicas, id)
	if at >= len(p.Directories) || p.Directories[at] == to || !slices.Contains(online, p.Directories[at]) || !slices.Contains(online, to) {
		return false
	}
	return r.IsBalancerMove == nil || !r.IsBalancerMove(id, model.Partition{Topic: t.Name, Index: key.index})
}

// sharedRacks counts the pairs of replicas that are in the same rack.
func sharedRacks(image *metadata.Image, replicas []model.NodeID) (pairs int) {
	held := map[string]int{}
	for _, id := range replicas {
		if b := image.Broker(id); b != nil {
			pairs += held[rackOf(b)]
			held[rackOf(b)]++
		}
	}
	return pairs
}
