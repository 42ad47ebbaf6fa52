package group

import (
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// consumerManager runs the consumer group protocol (KIP-848), in which the coordinator computes the assignment. It
// also serves the classic members of such groups.
type consumerManager struct {
	*shard
	// classic is used only to convert groups between the two protocols.
	classic *classicManager

	jobs map[string]*regexJob // Regular expression resolutions in progress, by group.
	// newTopics is the metadata version of the most recent topic creation.
	newTopics int64
}

func newConsumerManager(s *shard, classic *classicManager) *consumerManager {
	return &consumerManager{shard: s, classic: classic, jobs: map[string]*regexJob{}, newTopics: s.metadataVersion()}
}

func (m *consumerManager) applyRecord(recordType int16, value []byte) (bool, error) {
	switch recordType {
	case wire.ConsumerGroupMetadataRecordType:
		return true, m.applyGroupEpoch(value)
	case wire.ConsumerGroupPartitionMetadataRecordType:
		return true, m.applyLegacyTopics(value)
	case wire.ConsumerGroupMemberMetadataRecordType:
		return true, m.applyMemberMetadata(value)
	case wire.ConsumerGroupTargetAssignmentMetadataRecordType:
		return true, m.applyTargetEpoch(value)
	case wire.ConsumerGroupTargetAssignmentMemberRecordType:
		return true, m.applyTarget(value)
	case wire.ConsumerGroupCurrentMemberAssignmentRecordType:
		return true, m.applyCurrentAssignment(value)
	case wire.ConsumerGroupRegularExpressionRecordType:
		return true, m.applyRegex(value)
	}
	return false, nil
}

func (m *consumerManager) isEmpty(g *group) bool { return len(g.consumer.members) == 0 }

func (m *consumerManager) listing(g *group) wire.ListGroupsResponseListedGroup {
	return wire.ListGroupsResponseListedGroup{GroupID: g.id, ProtocolType: consumerProtocol, GroupState: g.consumer.state(), GroupType: consumerType}
}

func (m *consumerManager) writeTombstones(g *group) {
	m.writer.deleteConsumerGroup(g.id, g.consumer, "", "")
}

func (m *consumerManager) release(g *group) {
	m.stopGroupTimers(g)
	m.endJob(g.id)
}

func (m *consumerManager) validateCommit(g *group, sender *committer) (commitCheck, wire.ErrorCode) {
	stale, code := g.consumer.checkCommit(sender)
	if stale.member == nil {
		return nil, code
	}
	return stale.check, code
}

func (c *consumerGroup) checkCommit(sender *committer) (staleCommitter, wire.ErrorCode) {
	if sender.needsNoMembership(len(c.members)) {
		return staleCommitter{}, wire.None
	}
	member := c.members[sender.member]
	switch {
	case member == nil:
		return staleCommitter{}, wire.UnknownMemberID
	case !sender.txn && member.classic == nil && sender.version < memberEpochVersion:
		return staleCommitter{}, wire.UnsupportedVersion
	case sender.generation == member.epoch:
		return staleCommitter{}, wire.None
	case sender.generation > member.epoch:
		return staleCommitter{}, member.staleEpochError()
	}
	return staleCommitter{member}, wire.None
}

// staleCommitter is a consumer group member that commits offsets with an old member epoch. It may commit for
// partitions that it owned in that epoch and still owns (KIP-1251).
type staleCommitter struct{ member *member }

func (l staleCommitter) check(id model.TopicID, partition, epoch int32) wire.ErrorCode {
	got, ok := l.member.assigned.epoch(id, partition)
	if !ok {
		got, ok = l.member.revoking.epoch(id, partition)
	}
	if ok && epoch >= got {
		return wire.None
	}
	return l.member.staleEpochError()
}

// staleEpochError returns the error code for a member with a wrong epoch.
func (m *member) staleEpochError() wire.ErrorCode {
	if m.classic != nil {
		return wire.IllegalGeneration
	}
	return wire.StaleMemberEpoch
}

func (m *consumerManager) validateFetch(g *group, in *wire.OffsetFetchRequestGroup) wire.ErrorCode {
	if in.MemberID == nil && in.MemberEpoch < 0 {
		return wire.None
	}
	member := g.consumer.members[textOf(in.MemberID)]
	switch {
	case member == nil:
		return wire.UnknownMemberID
	case member.epoch != in.MemberEpoch:
		return member.staleEpochError()
	}
	return wire.None
}

func (m *consumerManager) validateOffsetDelete(*group) wire.ErrorCode { return wire.None }

func (m *consumerManager) isSubscribed(g *group, topic string) bool {
	_, ok := g.consumer.subscribers[topic]
	return ok
}

func (m *consumerManager) retentionStart(*group) (since int64, ok bool) { return 0, true }

// newConsumerID generates a member ID for a client that sent none (ConsumerGroupHeartbeat version 0, and classic
// members of a consumer group). It is a UUID in Kafka's format, which never starts with a dash.
func (m *consumerManager) newConsumerID() string {
	for {
		b := m.randomBytes()
		b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
		if id := model.UUID(b).String(); id[0] != '-' {
			return id
		}
	}
}
