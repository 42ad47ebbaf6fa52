package group

import (
	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
	"github.com/barnabas-log/barnabas/wire"
)

// Approximate memory sizes in bytes, excluding names and other variable-length data. They were measured, including
// the spare capacity of maps and slices: see TestMemoryIsCounted.
const (
	groupBytes           = 400
	classicBytes         = 700
	classicMemberBytes   = 800
	pendingBytes         = 300 // Memory charged for a pending member.
	topicBytes           = 60  // Memory charged for a subscribed topic.
	consumerBytes        = 1500
	consumerMemberBytes  = 1500
	shareBytes           = 1000
	shareMemberBytes     = 400
	streamsBytes         = 1500
	streamsMemberBytes   = 700
	ownedTaskBytes       = 200
	targetTaskBytes      = 40
	taskOffsetBytes      = 48
	topologyElementBytes = 120 // A subtopology, topic or config of a topology.
	committedTopicBytes  = 300 // Memory charged for a topic with committed offsets.
	offsetBytes          = 200
	transactionBytes     = 800 // The offsets of one group in a transaction.
	nameBytes            = 100 // Memory charged for a topic name in a subscription.
	ownedTopicBytes      = 250 // A topic of which a member has partitions.
	ownedPartitionBytes  = 40
	targetBytes          = 150 // Memory charged for a member's target assignment.
	targetTopicBytes     = 50
	instructionBytes     = 100 // One instruction of an expression during resolution.
	matchBytes           = 32  // A topic that an expression has matched.
)

// metadataAllowance is the metadata allowance charged with each offset, so that commits with metadata of typical length
// still succeed at the memory limit.
const metadataAllowance = 32

// charge adjusts the memory charge by bytes.
func (m *shard) charge(bytes int) {
	m.bytes += bytes
	m.opts.Memory.Add(bytes)
}

// hasMemory reports whether a group may grow by bytes. g is nil for a new group.
func (m *shard) hasMemory(g *group, bytes int) bool {
	return m.opts.Memory.Fits(bytes, g != nil && g.hasDurableState())
}

func (g *group) bytes() int { return groupBytes + len(g.id) }

func (c *committedOffset) bytes() int { return offsetBytes + max(0, len(c.metadata)-metadataAllowance) }

// recordBytes returns the memory used by a classic group's record. It includes the members' assignments. The rest of
// each member is charged by classicMember.bytes.
func recordBytes(r *wire.GroupMetadataRecordValue) int {
	if r == nil {
		return 0
	}
	n := len(r.ProtocolType) + len(textOf(r.Protocol)) + len(textOf(r.Leader))
	for i := range r.Members {
		n += 2 * len(r.Members[i].Assignment) // The live member holds a copy too.
	}
	return n
}

// bytes returns the memory that a member uses, both as live state and in its group's record.
func (member *classicMember) bytes() int {
	n := classicMemberBytes + 4*len(member.id) + 2*(len(member.clientID)+len(member.clientHost)+2*len(textOf(member.instance)))
	for _, p := range member.protocols {
		n += 64 + 2*(len(p.Name)+len(p.Metadata))
	}
	return n
}

// protocolBytes returns the memory used by a classic member's protocols.
func protocolBytes(protocols []wire.JoinGroupRequestProtocol) (n int) {
	for _, p := range protocols {
		n += 64 + len(p.Name) + len(p.Metadata)
	}
	return n
}

// charge adjusts a classic group's memory charge by bytes.
func (c *classicGroup) charge(bytes int) {
	c.chargedBytes += bytes
	if c.shard != nil {
		c.shard.charge(bytes)
	}
}

// startCharging starts charging a group's memory to the machine; stopClassic stops it.
func (c *classicGroup) startCharging(s *shard) {
	c.shard = s
	s.charge(c.chargedBytes)
}

func (g *group) clearClassic() {
	if c := g.classic; c != nil && c.shard != nil {
		c.shard.charge(-c.chargedBytes)
		c.shard = nil
	}
	g.classic = nil
}

// bytes returns the memory used by a consumer group member.
func (m *member) bytes() int {
	n := consumerMemberBytes + 4*len(m.id) + 2*len(textOf(m.instance)) + len(textOf(m.rack)) + len(m.clientID) + len(m.clientHost) + 2*len(m.regex)
	for _, topic := range m.topics {
		n += nameBytes + len(topic)
	}
	if m.classic != nil {
		n += protocolBytes(m.classic.protocols)
	}
	return n + m.assigned.bytes() + m.revoking.bytes()
}

func (h ownedPartitions) bytes() (n int) {
	for i := range h {
		n += ownedTopicBytes + ownedPartitionBytes*len(h[i].partitions)
	}
	return n
}

// bytesOfTarget returns the memory used by a member's target assignment.
func bytesOfTarget(id string, a assign.Assignment) int {
	n := targetBytes + len(id)
	for i := range a {
		n += targetTopicBytes + 4*len(a[i].Partitions)
	}
	return n
}

// bytesOf returns the memory used by an expression and its matching topics.
func (r *resolvedRegex) bytesOf(regex string) int {
	if r == nil {
		return 0
	}
	n := nameBytes + len(regex)
	for _, topic := range r.topics {
		n += nameBytes + len(topic)
	}
	return n
}

// charge adjusts a consumer group's memory charge by bytes. A tentative group has no shard.
func (c *consumerGroup) charge(bytes int) {
	c.chargedBytes += bytes
	if c.shard != nil {
		c.shard.charge(bytes)
	}
}

// setTarget sets a member's target assignment; deleteTarget deletes it.
func (c *consumerGroup) setTarget(id string, a assign.Assignment) {
	c.deleteTarget(id)
	c.targets[id] = a
	c.charge(bytesOfTarget(id, a))
}

func (c *consumerGroup) deleteTarget(id string) {
	if old, ok := c.targets[id]; ok {
		c.charge(-bytesOfTarget(id, old))
		delete(c.targets, id)
	}
}

// grownBy returns the additional memory that the group will use after the update.
func (s *memberUpdate) grownBy(g *group) int {
	n := s.targetGrowth + s.next.bytes()
	if old := s.c.members[s.replacedOr(s.next.id)]; old != nil {
		n -= old.bytes()
	}
	switch {
	case g == nil:
		n += groupBytes + len(s.id) + s.c.chargedBytes
	case g.consumer == nil:
		n += s.c.chargedBytes - recordBytes(g.record)
		if g.classic != nil {
			n -= g.classic.chargedBytes
		}
	}
	return n
}

// commitGrowth tracks the additional memory that an offset commit needs.
type commitGrowth struct {
	shard   *shard
	group   *group // Nil if the group is new.
	txn     bool
	offsets offsets // The offsets that the commit changes.
	base    int     // The fixed cost of having any offsets.
	bytes   int     // The cost of the offsets accepted so far.
}

// accept accepts an offset if it is no larger than the one it replaces, or fits the budget.
func (x *commitGrowth) accept(topic string, c *committedOffset) bool {
	more := x.offsets.extraBytes(topic, c)
	if more > 0 && !x.shard.hasMemory(x.group, x.totalWith(x.bytes+more)) {
		return false
	}
	x.bytes += max(0, more)
	return true
}

// totalWith returns the group's total memory growth if its offsets grow by bytes.
func (x *commitGrowth) totalWith(bytes int) int {
	switch {
	case !x.txn:
		return x.base + bytes
	case x.group == nil:
		return x.base + 2*bytes
	}
	return x.group.pendingBytes + x.base + 2*bytes - x.group.peakPendingBytes
}
