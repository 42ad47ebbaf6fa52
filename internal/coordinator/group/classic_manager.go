package group

import (
	"encoding/hex"

	"github.com/barnabas-log/barnabas/wire"
)

// classicManager runs the classic rebalance protocol, in which a member computes the assignment. It also owns the
// groups that have only offsets.
type classicManager struct {
	*shard
	unrecorded      []*group // Groups without any record, oldest first.
	firstUnrecorded uint64   // The sequence number of unrecorded[0].
}

func newClassicManager(s *shard) *classicManager {
	return &classicManager{shard: s, firstUnrecorded: 1}
}

func (m *classicManager) applyRecord(recordType int16, value []byte) (bool, error) {
	if recordType != wire.GroupMetadataRecordType {
		return false, nil
	}
	return true, m.applyClassic(value)
}

func (m *classicManager) applyClassic(value []byte) error {
	var k wire.GroupMetadataRecordKey
	if err := m.readKey(&k); err != nil {
		return err
	}
	var v *wire.GroupMetadataRecordValue
	if value != nil {
		v = new(wire.GroupMetadataRecordValue)
		if err := readValue(value, v); err != nil {
			return err
		}
	}
	g := m.groupForRecord(k.Group, value)
	if g == nil {
		return nil
	}
	m.charge(recordBytes(v) - recordBytes(g.record))
	g.record = v
	if g.classic != nil && g.classic.isIdle() {
		g.clearClassic() // The record contains the group's entire state.
	}
	m.dropIfDeleted(g)
	return nil
}

func (m *classicManager) isEmpty(g *group) bool { return g.classic == nil || g.classic.state == empty }

func (m *classicManager) listing(g *group) wire.ListGroupsResponseListedGroup {
	state, protocolType := g.classicState()
	return wire.ListGroupsResponseListedGroup{GroupID: g.id, ProtocolType: protocolType, GroupState: state.String(), GroupType: classicType}
}

func (m *classicManager) writeTombstones(g *group) {
	if g.record == nil {
		m.dropIfUnused(g) // No tombstone will follow to drop the group, so drop it here.
		return
	}
	m.writer.deleteClassic(g.id)
}

func (m *classicManager) release(g *group) {
	if g.unrecorded >= m.firstUnrecorded {
		m.unrecorded[g.unrecorded-m.firstUnrecorded] = nil
	}
	g.unrecorded = 0
}

// discardLiveState drops the volatile state of a group without members.
func (m *classicManager) discardLiveState(g *group) {
	if c := g.classic; c != nil {
		m.clearPending(c)
		g.clearClassic()
	}
}

// stopClassic fails the waiting requests and stops the timers of a group that is no longer classic.
func (m *classicManager) stopClassic(g *group) {
	c := g.classic
	if c == nil {
		return
	}
	for _, id := range c.ids() {
		member := c.members[id]
		if member.join != nil {
			m.respondToJoin(c, member, joinError(member.join.version, id, wire.RebalanceInProgress))
		}
		m.failSync(c, member, wire.RebalanceInProgress)
		m.timers.stop(&member.timer)
	}
	m.clearPending(c)
	m.timers.stop(&c.joinTimer)
	m.timers.stop(&c.syncTimer)
	g.clearClassic()
}

func (m *classicManager) validateCommit(g *group, sender *committer) (commitCheck, wire.ErrorCode) {
	return nil, m.checkClassicCommit(g, sender)
}

func (m *classicManager) checkClassicCommit(g *group, sender *committer) wire.ErrorCode {
	c := g.classic
	if c == nil || c.state == empty {
		if sender.generation < 0 {
			return wire.None
		}
		return wire.UnknownMemberID
	}
	switch {
	case sender.generation >= 0 || sender.member != "" || sender.instance != nil:
		if code := c.validate(sender.member, sender.instance); code != wire.None {
			return code
		}
		if sender.generation != c.generation {
			return wire.IllegalGeneration
		}
	case !sender.txn:
		return wire.UnknownMemberID
	}
	switch {
	case sender.txn:
	case c.state == completing:
		return wire.RebalanceInProgress
	default:
		m.restartSession(c.members[sender.member])
	}
	return wire.None
}

func (m *classicManager) validateFetch(*group, *wire.OffsetFetchRequestGroup) wire.ErrorCode {
	return wire.None
}

func (m *classicManager) validateOffsetDelete(g *group) wire.ErrorCode {
	if !m.isEmpty(g) && !g.classic.usesConsumerProtocol() {
		return wire.NonEmptyGroup // The members' subscriptions are unknown.
	}
	return wire.None
}

func (m *classicManager) isSubscribed(g *group, topic string) bool {
	return g.classic != nil && g.classic.isSubscribed(topic)
}

func (m *classicManager) retentionStart(g *group) (since int64, ok bool) {
	switch {
	case !m.isEmpty(g):
		return 0, g.classic.state == classicStable && g.classic.topicsKnown
	case g.record == nil || g.record.ProtocolType == "" || g.record.CurrentStateTimestamp == -1:
		return 0, true // Offsets of a simple group, or written before Kafka 2.1.
	}
	return g.record.CurrentStateTimestamp, true // Retention counts from when the group became empty.
}

// maxUnrecorded limits the number of groups that have no record in the log yet. A client that is given a member ID
// rejoins within milliseconds. If its group was evicted by then, the client gets a new ID.
const maxUnrecorded = 10_000

// noteUnrecorded tracks a group that has no records, only pending members or members joining for the first time.
func (m *classicManager) noteUnrecorded(g *group) {
	if g.hasDurableState() || g.unrecorded != 0 {
		return
	}
	m.unrecorded = append(m.unrecorded, g)
	g.unrecorded = m.firstUnrecorded + uint64(len(m.unrecorded)) - 1
	for len(m.unrecorded) > maxUnrecorded {
		oldest := m.unrecorded[0]
		m.unrecorded[0] = nil
		m.unrecorded, m.firstUnrecorded = m.unrecorded[1:], m.firstUnrecorded+1
		if oldest == nil {
			continue
		}
		oldest.unrecorded = 0
		if c := oldest.classic; c != nil && len(c.members) == 0 && !oldest.hasDurableState() {
			m.clearPending(c)
			oldest.clearClassic()
			m.dropIfUnused(oldest)
		}
	}
}

// newClassicID generates a member ID as Kafka does: an identifying prefix and a random UUID. The prefix comes from
// the client and is truncated to keep the ID within the maximum string length.
func (m *classicManager) newClassicID(prefix string) string {
	b := m.randomBytes()
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // RFC 4122, version 4.
	h := hex.EncodeToString(b[:])
	const rest = 1 + 36
	return prefix[:min(len(prefix), maxText-rest)] + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
