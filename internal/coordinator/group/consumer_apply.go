package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
	"github.com/barnabas-log/barnabas/wire"
)

// consumerOf returns a record's consumer group, or nil if there is none and the record is a tombstone.
func (m *consumerManager) consumerOf(id string, value []byte) (*group, *consumer) {
	g := m.found(id, value)
	if g == nil || g.consumer == nil && value == nil {
		return nil, nil
	}
	if g.consumer == nil {
		g.consumer = newConsumer()
		g.consumer.shard = m.shard
		m.count(g.consumer.counted)
	}
	return g, g.consumer
}

func (m *consumerManager) applyEpoch(value []byte) error {
	var k wire.ConsumerGroupMetadataRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	var v wire.ConsumerGroupMetadataRecordValue
	if value != nil {
		if err := readValue(value, &v); err != nil {
			return err
		}
	}
	g, c := m.consumerOf(k.GroupID, value)
	switch {
	case c == nil:
	case value != nil:
		c.epoch, c.hash = v.Epoch, v.MetadataHash
	default:
		m.count(-c.counted)
		g.consumer = nil
		m.unwatch(g)
		m.tidy(g)
	}
	return nil
}

func (m *consumerManager) applyOldTopics(value []byte) error {
	var k wire.ConsumerGroupPartitionMetadataRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	if _, c := m.consumerOf(k.GroupID, value); c != nil {
		c.oldTopics = value != nil
	}
	return nil
}

func (m *consumerManager) applyTold(value []byte) error {
	var k wire.ConsumerGroupMemberMetadataRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	var v wire.ConsumerGroupMemberMetadataRecordValue
	if value != nil {
		if err := readValue(value, &v); err != nil {
			return err
		}
	}
	_, c := m.consumerOf(k.GroupID, value)
	if c == nil {
		return nil
	}
	if value == nil {
		c.removeMember(k.MemberID)
		return nil
	}
	member := c.copyOf(k.MemberID)
	member.instance, member.rack, member.assignor, member.clientID, member.clientHost = v.InstanceID, v.RackID, v.ServerAssignor, v.ClientID, v.ClientHost
	member.topics, member.regex, member.rebalanceTimeout = unique(v.SubscribedTopicNames), textOf(v.SubscribedTopicRegex), v.RebalanceTimeoutMs
	member.classic = nil
	if told := v.ClassicMemberMetadata; told != nil {
		member.classic = &classicSide{session: told.SessionTimeoutMs}
		for _, p := range told.SupportedProtocols {
			member.classic.protocols = append(member.classic.protocols, wire.JoinGroupRequestProtocol(p))
		}
	}
	c.setMember(member)
	return nil
}

// copyOf returns a member like the one with that id.
func (c *consumer) copyOf(id string) *member {
	old := c.members[id]
	if old == nil {
		return newMember(strings.Clone(id))
	}
	member := *old
	return &member
}

// unique sorts names and leaves each once.
func unique(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

func (m *consumerManager) applyTargetEpoch(value []byte) error {
	var k wire.ConsumerGroupTargetAssignmentMetadataRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	v := wire.ConsumerGroupTargetAssignmentMetadataRecordValue{AssignmentEpoch: -1}
	if value != nil {
		if err := readValue(value, &v); err != nil {
			return err
		}
	}
	if _, c := m.consumerOf(k.GroupID, value); c != nil {
		c.assignmentEpoch, c.assignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
	}
	return nil
}

func (m *consumerManager) applyTarget(value []byte) error {
	var k wire.ConsumerGroupTargetAssignmentMemberRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	var v wire.ConsumerGroupTargetAssignmentMemberRecordValue
	if value != nil {
		if err := readValue(value, &v); err != nil {
			return err
		}
	}
	_, c := m.consumerOf(k.GroupID, value)
	if c == nil {
		return nil
	}
	if value == nil {
		c.forgetTarget(k.MemberID)
		return nil
	}
	var target assign.Assignment
	for _, t := range v.TopicPartitions {
		target = append(target, assign.Topic{ID: t.TopicID, Partitions: ascending(t.Partitions)})
	}
	c.setTarget(strings.Clone(k.MemberID), tidyAssignment(target))
	return nil
}

func ascending(list []int32) []int32 {
	slices.Sort(list)
	return slices.Compact(list)
}

// tidyAssignment puts topics in order, each once, and leaves out empty ones.
func tidyAssignment(a assign.Assignment) assign.Assignment {
	slices.SortStableFunc(a, func(x, y assign.Topic) int { return assign.Compare(x.ID, y.ID) })
	a = slices.CompactFunc(a, func(x, y assign.Topic) bool { return x.ID == y.ID })
	return slices.DeleteFunc(a, func(t assign.Topic) bool { return len(t.Partitions) == 0 })
}

func (m *consumerManager) applyCurrent(value []byte) error {
	var k wire.ConsumerGroupCurrentMemberAssignmentRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	var v wire.ConsumerGroupCurrentMemberAssignmentRecordValue
	if value != nil {
		if err := readValue(value, &v); err != nil {
			return err
		}
	}
	_, c := m.consumerOf(k.GroupID, value)
	if c == nil || value == nil && c.members[k.MemberID] == nil {
		return nil
	}
	member := c.copyOf(k.MemberID)
	if value == nil {
		member.epoch, member.previous, member.assigned, member.revoking = -1, -1, nil, nil
	} else {
		member.epoch, member.previous, member.state = v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State)
		member.assigned, member.revoking = holdingFrom(v.AssignedPartitions, v.MemberEpoch), holdingFrom(v.PartitionsPendingRevocation, v.MemberEpoch)
	}
	c.setMember(member)
	return nil
}

// holdingFrom decodes a member's partitions. Kafka before 4.4 did not record assignment epochs, so they default to
// the member epoch.
func holdingFrom(topics []wire.ConsumerGroupCurrentMemberAssignmentRecordValueTopicPartitions, epoch int32) (h holding) {
	for _, t := range topics {
		list := make([]heldPartition, len(t.Partitions))
		for i, n := range t.Partitions {
			list[i] = heldPartition{n, max(epoch, 0)}
			if len(t.AssignmentEpochs) == len(list) {
				list[i].epoch = t.AssignmentEpochs[i]
			}
		}
		slices.SortStableFunc(list, func(a, b heldPartition) int { return cmp.Compare(a.n, b.n) })
		list = slices.CompactFunc(list, func(a, b heldPartition) bool { return a.n == b.n })
		if len(list) > 0 {
			h = append(h, held{t.TopicID, list})
		}
	}
	slices.SortStableFunc(h, func(a, b held) int { return assign.Compare(a.id, b.id) })
	return slices.CompactFunc(h, func(a, b held) bool { return a.id == b.id })
}

func (m *consumerManager) applyRegex(value []byte) error {
	var k wire.ConsumerGroupRegularExpressionRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	var r *resolved
	if value != nil {
		var v wire.ConsumerGroupRegularExpressionRecordValue
		if err := readValue(value, &v); err != nil {
			return err
		}
		r = &resolved{unique(v.Topics), v.Version, v.Timestamp}
	}
	if _, c := m.consumerOf(k.GroupID, value); c != nil {
		c.setRegex(strings.Clone(k.RegularExpression), r)
	}
	return nil
}
