package group

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
)

// shareGroup is the durable state of a share group (KIP-932). Only Apply modifies it.
type shareGroup struct {
	epoch           int32
	hash            int64 // The hash of the subscribed topics.
	assignmentEpoch int32
	assignedAt      int64 // When the target assignment was computed, in Unix milliseconds; 0 means never.
	members         map[string]*shareMember
	targets         map[string]assign.Assignment
	// lastLeftAt is when a member last left, in Unix milliseconds, or 0. For monitoring it stands for the latest commit.
	lastLeftAt int64
	// partitions says which partitions have state at the share coordinator. It is nil if the log has no such record.
	partitions *sharePartitions

	subscribers map[string]int // The number of members that subscribe to each topic.
}

func newShareGroup() *shareGroup {
	return &shareGroup{
		epoch: firstEpoch, assignmentEpoch: firstEpoch,
		members: map[string]*shareMember{}, targets: map[string]assign.Assignment{}, subscribers: map[string]int{},
	}
}

// shareMember is a share group member, as described by its two records. It is immutable.
type shareMember struct {
	id                   string
	rack                 *string
	clientID, clientHost string
	topics               []string // The subscribed topics, sorted and without duplicates.

	epoch, previousEpoch int32
	assigned             assign.Assignment
}

func newShareMember(id string) *shareMember { return &shareMember{id: id, previousEpoch: -1} }

func (m *shareMember) sameMetadata(o *shareMember) bool {
	return sameText(m.rack, o.rack) && m.clientID == o.clientID && m.clientHost == o.clientHost && slices.Equal(m.topics, o.topics)
}

// bytes returns the memory used by a member, or 0 if m is nil.
func (m *shareMember) bytes() int {
	if m == nil {
		return 0
	}
	n := shareMemberBytes + 2*len(m.id) + len(textOf(m.rack)) + len(m.clientID) + len(m.clientHost) + bytesOfTarget("", m.assigned)
	for _, topic := range m.topics {
		n += nameBytes + len(topic)
	}
	return n
}

// bytes returns the memory used by the group.
func (c *shareGroup) bytes() int {
	n := shareBytes + c.partitions.bytes()
	for _, member := range c.members {
		n += member.bytes()
	}
	for id, target := range c.targets {
		n += bytesOfTarget(id, target)
	}
	return n
}

// setMember replaces the member with the given ID, or removes it if next is nil. It returns the growth in bytes.
func (c *shareGroup) setMember(id string, next *shareMember) int {
	old := c.members[id]
	replaceSubscription(c.subscribers, old, next)
	if next == nil {
		delete(c.members, id)
	} else {
		c.members[next.id] = next
	}
	return next.bytes() - old.bytes()
}

// replaceSubscription updates subscriber counts for a member that changes from old to next. Either may be nil.
func replaceSubscription(counts map[string]int, old, next *shareMember) {
	if old != nil {
		for _, topic := range old.topics {
			adjustCount(counts, topic, -1)
		}
	}
	if next != nil {
		for _, topic := range next.topics {
			adjustCount(counts, topic, 1)
		}
	}
}

// subscribersWith returns the subscriber counts after the member with the given ID has become next, or has left.
func (c *shareGroup) subscribersWith(id string, next *shareMember) map[string]int {
	old := c.members[id]
	if old != nil && next != nil && slices.Equal(old.topics, next.topics) {
		return c.subscribers
	}
	counts := maps.Clone(c.subscribers)
	replaceSubscription(counts, old, next)
	return counts
}

// state returns the group's state by Kafka's name. An assignment applies at once, so there is no reconciliation.
func (c *shareGroup) state() string {
	if len(c.members) == 0 {
		return "Empty"
	}
	return "Stable"
}
