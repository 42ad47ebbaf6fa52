package group

import (
	"bytes"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/wire"
)

func syncError(code wire.ErrorCode) *wire.SyncGroupResponse {
	r := wire.NewSyncGroupResponse()
	r.ErrorCode = int16(code)
	return r
}

func (m *classicManager) syncClassic(to coordinator.Token, c *classic, body *wire.SyncGroupRequest) {
	code := c.validate(body.MemberID, body.GroupInstanceID)
	switch {
	case code != wire.None:
	case body.GenerationID != c.generation:
		code = wire.IllegalGeneration
	case c.protocolType != "" && differs(body.ProtocolType, &c.protocolType) || differs(body.ProtocolName, c.protocol):
		code = wire.InconsistentGroupProtocol
	case c.state == preparing:
		code = wire.RebalanceInProgress
	}
	if code != wire.None {
		m.reply(to, syncError(code))
		return
	}
	member := c.members[body.MemberID]
	delete(c.unsynced, member.id)
	if len(c.unsynced) == 0 {
		m.timers.stop(&c.syncTimer)
	}
	if c.state == classicStable {
		m.reply(to, c.synced(member))
		return
	}
	m.answerSync(c, member, wire.RebalanceInProgress) // Fail an earlier SyncGroup that is still waiting.
	member.sync, member.syncing = to, true
	if c.leader == member.id {
		m.storeAssignment(c, body.Assignments)
	}
}

// differs reports whether both are known and not the same.
func differs(a, b *string) bool { return a != nil && b != nil && *a != *b }

// synced returns the SyncGroup response with a member's assignment.
func (c *classic) synced(member *classicMember) *wire.SyncGroupResponse {
	r := wire.NewSyncGroupResponse()
	r.ProtocolType, r.ProtocolName, r.Assignment = c.typeOf(), c.protocol, member.assignment
	return r
}

// storeAssignment records the leader's assignment and responds to all waiting members.
func (m *classicManager) storeAssignment(c *classic, assignments []wire.SyncGroupRequestAssignment) {
	for _, member := range c.members {
		member.assignment = nil
	}
	for i := range assignments {
		if member := c.members[assignments[i].MemberID]; member != nil {
			member.assignment = bytes.Clone(assignments[i].Assignment)
		}
	}
	record := c.recordOf()
	m.script.classic(c.group.id, record)
	why := wire.None
	switch {
	case !m.eachFits(c.group.id):
		why = wire.UnknownServerError
	case !m.hasMemory(c.group, recordBytes(record)-recordBytes(c.group.record)):
		why = wire.GroupMaxSizeReached
	}
	if why != wire.None {
		m.script.reset()
		for _, id := range c.ids() {
			m.answerSync(c, c.members[id], why)
		}
		m.prepare(c)
		return
	}
	m.moveTo(c, classicStable)
	for _, id := range c.ids() {
		if member := c.members[id]; member.syncing {
			m.reply(member.sync, c.synced(member))
			member.syncing, member.sync = false, 0
			m.alive(member)
		}
	}
}

// syncTimeout removes the members that have not sent SyncGroup.
func (m *classicManager) syncTimeout(g *group) {
	c := g.classic
	if c == nil || c.state != completing && c.state != classicStable || len(c.unsynced) == 0 {
		return
	}
	for _, id := range sortedKeys(c.unsynced) {
		m.remove(c, id)
	}
	m.prepare(c)
}

func (m *classicManager) heartbeatClassic(c *classic, body *wire.HeartbeatRequest) wire.ErrorCode {
	if code := c.validate(body.MemberID, body.GroupInstanceID); code != wire.None {
		return code
	}
	if body.GenerationID != c.generation {
		return wire.IllegalGeneration
	}
	m.alive(c.members[body.MemberID])
	if c.state == preparing {
		return wire.RebalanceInProgress
	}
	return wire.None
}

func (m *classicManager) leaveClassic(c *classic, leavers []wire.LeaveGroupRequestMemberIdentity, answers []wire.LeaveGroupResponseMemberResponse) {
	left := false
	for i := range leavers {
		code := m.leaveOne(c, &leavers[i])
		answers[i].ErrorCode = int16(code)
		left = left || code == wire.None
	}
	switch {
	case !left:
	case c.state == classicStable || c.state == completing:
		m.prepare(c)
	default:
		m.completeIfAll(c)
	}
}

func (m *classicManager) leaveOne(c *classic, who *wire.LeaveGroupRequestMemberIdentity) wire.ErrorCode {
	id := who.MemberID
	switch {
	case id == "" && who.GroupInstanceID != nil && c.static[*who.GroupInstanceID] != "":
		id = c.static[*who.GroupInstanceID]
	case id == "":
		return wire.UnknownMemberID
	case c.pending[id] != nil:
	default:
		if code := c.validate(id, who.GroupInstanceID); code != wire.None {
			return code
		}
	}
	m.remove(c, id)
	return wire.None
}
