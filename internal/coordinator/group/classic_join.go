package group

import (
	"bytes"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// Versions of JoinGroup from which a member is given its id before it joins
// (KIP-394), may be without protocol (KIP-559) and may be told to skip the
// assignment (KIP-814).
const (
	knownIDVersion        = 4
	nullProtocolVersion   = 7
	skipAssignmentVersion = 9
)

// newMemberTimeout is the session timeout, in milliseconds, of a member that waits for its first generation and may
// die meanwhile. The value is Kafka's.
const newMemberTimeout = 5 * 60_000

// maxProtocols limits the total protocol metadata of a group to this many records' worth. Clients have one or two
// protocols. The record stores only the chosen one, but memory holds all.
const maxProtocols = 8

// maxMembers and maxPending limit a group regardless of group.max.size. A few hundred members are usual, and a
// record with this many would not fit a batch.
const (
	maxMembers = 10_000
	maxPending = 10_000
)

// joinAnswer returns an empty JoinGroup response for a version.
func joinAnswer(version int16) *wire.JoinGroupResponse {
	r := wire.NewJoinGroupResponse()
	if version >= nullProtocolVersion {
		r.ProtocolName = nil
	}
	return r
}

func joinError(version int16, member string, code wire.ErrorCode) *wire.JoinGroupResponse {
	r := joinAnswer(version)
	r.MemberID, r.ErrorCode = member, int16(code)
	return r
}

// joined returns the JoinGroup response for a member of the current generation. The caller adds the member list for
// the leader.
func (c *classic) joined(version int16, member string) *wire.JoinGroupResponse {
	r := joinAnswer(version)
	r.MemberID, r.GenerationID, r.Leader = member, c.generation, c.leader
	if c.protocol != nil && *c.protocol != "" {
		r.ProtocolName = c.protocol
	}
	r.ProtocolType = c.typeOf()
	return r
}

// typeOf returns a copy of the protocol type, because the response is read while the group keeps changing.
func (c *classic) typeOf() *string {
	if c.protocolType == "" {
		return nil
	}
	t := c.protocolType
	return &t
}

// roll returns the member list for the leader.
func (c *classic) roll() []wire.JoinGroupResponseMember {
	list := make([]wire.JoinGroupResponseMember, 0, len(c.members))
	for _, id := range c.ids() {
		member := c.members[id]
		list = append(list, wire.JoinGroupResponseMember{
			MemberID: id, GroupInstanceID: member.instance, Metadata: member.metadata(textOf(c.protocol)),
		})
	}
	return list
}

func (m *classicManager) joinClassic(g *group, p parked, q *Request, body *wire.JoinGroupRequest) {
	unknown := body.MemberID == ""
	if !unknown && (g == nil || g.consumer != nil) {
		m.reply(p.to, joinError(p.version, body.MemberID, wire.UnknownMemberID))
		return
	}
	if g == nil {
		g = m.make(body.GroupID)
	}
	c := m.live(g)
	switch {
	case !m.accepts(c, body.MemberID):
		m.remove(c, body.MemberID)
		m.reply(p.to, joinError(p.version, "", wire.GroupMaxSizeReached))
	case !c.supports(body.ProtocolType, body.Protocols):
		m.reply(p.to, joinError(p.version, body.MemberID, wire.InconsistentGroupProtocol))
	case unknown:
		m.joinNew(c, p, q, body)
	default:
		m.joinAgain(c, p, q, body)
	}
	m.forgetUnused(g, c)
}

// forgetUnused drops state that was created for a failed join, and converts an empty consumer group that classic
// members are joining.
func (m *classicManager) forgetUnused(g *group, c *classic) {
	switch {
	case c.isIdle():
		if g.classic == c {
			g.endClassic()
		}
		m.drop(g)
	case g.consumer != nil && len(g.consumer.members) == 0:
		m.script.forgetConsumer(g.id, g.consumer, "", "")
	}
	if m.groups[g.id] == g {
		m.noteUnrecorded(g)
	}
}

// accepts reports whether the group takes one member more.
func (m *classicManager) accepts(c *classic, id string) bool {
	member := c.members[id]
	switch c.state {
	case empty:
		return true
	case preparing:
		return member != nil && member.join != nil || c.joining < m.settings.MaxSize
	}
	return member != nil || len(c.members) < m.settings.MaxSize
}

// hasSpace reports whether a member fits the memory and record size limits, either as an addition or in place of
// instead.
func (m *classicManager) hasSpace(c *classic, member, instead *classicMember) bool {
	bytes, held, more, members := c.bytes+member.size(), c.held+member.held(), member.bytes(), len(c.members)
	if instead != nil {
		bytes, held, more, members = bytes-instead.size(), held-instead.held(), more-instead.bytes(), members-1
	}
	return members < maxMembers && bytes < m.opts.MaxBatch && held < maxProtocols*m.opts.MaxBatch && m.hasMemory(c.group, more)
}

// saying returns a copy of the member with a new ID and protocols, for hasSpace.
func (member *classicMember) saying(id string, body *wire.JoinGroupRequest) *classicMember {
	next := *member
	next.id, next.protocols = id, body.Protocols
	return &next
}

func (m *classicManager) joinNew(c *classic, p parked, q *Request, body *wire.JoinGroupRequest) {
	if body.GroupInstanceID != nil {
		id := m.newClassicID(*body.GroupInstanceID)
		if old, ok := c.static[*body.GroupInstanceID]; ok {
			if !m.hasSpace(c, c.members[old].saying(id, body), c.members[old]) {
				m.reply(p.to, joinError(p.version, "", wire.GroupMaxSizeReached))
				return
			}
			m.replaceStatic(c, p, body, old, id)
			return
		}
		m.addMember(c, p, q, body, id)
		return
	}
	id := m.newClassicID(q.ClientID)
	switch {
	case p.version < knownIDVersion:
		m.addMember(c, p, q, body, id)
	case len(c.pending) >= maxPending || !m.hasMemory(c.group, pendingBytes+len(id)):
		m.reply(p.to, joinError(p.version, "", wire.GroupMaxSizeReached))
	default:
		m.pend(c, id, body.SessionTimeoutMs)
		m.reply(p.to, joinError(p.version, id, wire.MemberIDRequired))
	}
}

// joinAgain handles a JoinGroup that has a member ID.
func (m *classicManager) joinAgain(c *classic, p parked, q *Request, body *wire.JoinGroupRequest) {
	if c.pending[body.MemberID] != nil {
		if body.GroupInstanceID != nil {
			m.reply(p.to, joinError(p.version, body.MemberID, wire.UnknownMemberID)) // Such an id was never given to a static member.
			return
		}
		m.addMember(c, p, q, body, body.MemberID)
		return
	}
	if code := c.validate(body.MemberID, body.GroupInstanceID); code != wire.None {
		m.reply(p.to, joinError(p.version, body.MemberID, code))
		return
	}
	member := c.members[body.MemberID]
	if !m.hasSpace(c, member.saying(member.id, body), member) {
		m.reply(p.to, joinError(p.version, body.MemberID, wire.GroupMaxSizeReached))
		return
	}
	same := sameProtocols(member.protocols, body.Protocols)
	switch {
	case c.state == completing && same:
		// The member lost the response, or is retrying.
		r := c.joined(p.version, member.id)
		if c.leader == member.id {
			r.Members = c.roll()
		}
		m.reply(p.to, r)
	case c.state == classicStable && same && c.leader != member.id:
		m.reply(p.to, c.joined(p.version, member.id))
	default:
		// The leader of a stable group asks for a rebalance by joining.
		m.updateMember(c, member, &p, body)
		m.rebalanceOrComplete(c)
	}
}

func (m *classicManager) addMember(c *classic, p parked, q *Request, body *wire.JoinGroupRequest, id string) {
	id = strings.Clone(id)
	member := &classicMember{
		id: id, instance: keptText(body.GroupInstanceID), clientID: q.ClientID, clientHost: q.ClientHost, rebalance: body.RebalanceTimeoutMs,
		session: body.SessionTimeoutMs, protocols: kept(body.Protocols), join: &p, fresh: true,
		timer: timer{alarm: sessionAlarm, group: c.group.id, member: id},
	}
	if !m.hasSpace(c, member, nil) {
		m.reply(p.to, joinError(p.version, "", wire.GroupMaxSizeReached))
		return
	}
	if c.state == preparing && c.before == empty {
		c.newcomers = true
	}
	m.unpend(c, id)
	if len(c.members) == 0 {
		c.protocolType = strings.Clone(body.ProtocolType)
	}
	c.add(member)
	m.in(&member.timer, newMemberTimeout)
	m.rebalanceOrComplete(c)
}

// kept copies a member's protocols. The originals alias the request's frame and would keep all of it alive.
func kept(protocols []wire.JoinGroupRequestProtocol) []wire.JoinGroupRequestProtocol {
	out := make([]wire.JoinGroupRequestProtocol, len(protocols))
	for i, p := range protocols {
		out[i] = wire.JoinGroupRequestProtocol{Name: strings.Clone(p.Name), Metadata: bytes.Clone(p.Metadata)}
	}
	return out
}

func keptText(s *string) *string {
	if s == nil {
		return nil
	}
	return new(strings.Clone(*s))
}

// updateMember updates a member from a JoinGroup. An earlier JoinGroup that is still waiting gets
// REBALANCE_IN_PROGRESS.
func (m *classicManager) updateMember(c *classic, member *classicMember, p *parked, body *wire.JoinGroupRequest) {
	c.countProtocols(member, -1)
	member.protocols = kept(body.Protocols)
	c.countProtocols(member, 1)
	member.rebalance, member.session = body.RebalanceTimeoutMs, body.SessionTimeoutMs
	if member.join != nil {
		m.reply(member.join.to, joinError(member.join.version, member.id, wire.RebalanceInProgress))
	} else {
		c.joining++
	}
	member.join = p
}

// answerJoin responds to a member's waiting JoinGroup.
func (m *classicManager) answerJoin(c *classic, member *classicMember, r *wire.JoinGroupResponse) {
	if member.join != nil {
		m.reply(member.join.to, r)
		member.join = nil
		c.joining--
	}
}

// answerSync fails a member's waiting SyncGroup.
func (m *classicManager) answerSync(c *classic, member *classicMember, code wire.ErrorCode) {
	if member.syncing {
		m.reply(member.sync, syncError(code))
		member.syncing, member.sync = false, 0
	}
}

// replaceStatic replaces the member of a static instance. It avoids a rebalance if the chosen protocol is unchanged
// (KIP-345, KIP-814).
func (m *classicManager) replaceStatic(c *classic, p parked, body *wire.JoinGroupRequest, old, id string) {
	leader := c.leader
	member := m.rename(c, old, id)
	m.updateMember(c, member, &p, body)
	m.alive(member)
	switch c.state {
	case classicStable:
		if c.choose() != textOf(c.protocol) {
			m.rebalanceOrComplete(c)
			return
		}
		m.script.classic(c.group.id, c.recordOf())
		if !m.eachFits(c.group.id) {
			m.script.reset()
			m.prepare(c)
			return
		}
		r := c.joined(p.version, id)
		switch {
		case p.version < skipAssignmentVersion:
			// A client that cannot skip the assignment must not believe that it is the leader.
			r.Leader = leader
		case c.leader == id:
			r.Members, r.SkipAssignment = c.roll(), true
		}
		m.answerJoin(c, member, r)
	case completing:
		m.prepare(c)
	default:
		m.completeIfAll(c)
	}
}

// rename gives a static member a new ID, and fences requests waiting under the old one.
func (m *classicManager) rename(c *classic, old, id string) *classicMember {
	member := c.members[old]
	m.timers.stop(&member.timer)
	if member.join != nil {
		m.answerJoin(c, member, joinError(member.join.version, old, wire.FencedInstanceID))
	}
	m.answerSync(c, member, wire.FencedInstanceID)
	next := &classicMember{
		id: id, instance: member.instance, clientID: member.clientID, clientHost: member.clientHost, rebalance: member.rebalance,
		session: member.session, protocols: member.protocols, assignment: member.assignment,
		timer: timer{alarm: sessionAlarm, group: c.group.id, member: id},
	}
	c.countProtocols(member, -1)
	delete(c.members, old)
	c.members[id] = next
	c.countProtocols(next, 1)
	c.static[*next.instance] = id
	if c.leader == old {
		c.leader = id
	}
	if c.unsynced[old] {
		delete(c.unsynced, old)
		c.unsynced[id] = true
	}
	return next
}

// rebalanceOrComplete starts a rebalance, or advances the current one.
func (m *classicManager) rebalanceOrComplete(c *classic) {
	if c.state == preparing {
		m.completeIfAll(c)
		return
	}
	m.prepare(c)
}

// completeIfAll completes the join phase if all members have joined. The initial rebalance delay is never cut
// short.
func (m *classicManager) completeIfAll(c *classic) {
	if c.state == preparing && c.before != empty && c.allJoined() {
		m.complete(c)
	}
}

// prepare begins a rebalance.
func (m *classicManager) prepare(c *classic) {
	if c.state == completing {
		for _, id := range c.ids() {
			member := c.members[id]
			member.assignment = nil
			if member.syncing {
				m.answerSync(c, member, wire.RebalanceInProgress)
				m.alive(member)
			}
		}
	}
	clear(c.unsynced)
	m.timers.stop(&c.syncTimer)
	c.first = c.state == empty
	m.moveTo(c, preparing)
	timeout := time.Duration(c.rebalanceTimeout()) * time.Millisecond
	switch {
	case c.first:
		c.newcomers = false
		c.delay, c.remaining = m.settings.InitialDelay, max(timeout-m.settings.InitialDelay, 0)
		m.timers.start(&c.joinTimer, m.now+c.delay)
	case c.allJoined():
		m.complete(c)
	default:
		m.timers.start(&c.joinTimer, m.now+timeout)
	}
}

// joinTimeout completes the join phase, or extends the initial delay if new members arrived during it.
func (m *classicManager) joinTimeout(g *group) {
	c := g.classic
	if c == nil || c.state != preparing {
		return
	}
	if !c.first || !c.newcomers || c.remaining == 0 {
		m.complete(c)
		return
	}
	c.newcomers = false
	delay := min(m.settings.InitialDelay, c.remaining)
	c.delay, c.remaining = delay, max(c.remaining-c.delay, 0)
	m.timers.start(&c.joinTimer, m.now+delay)
}

// complete starts the next generation with the members that have joined. Static members stay even if they have not.
func (m *classicManager) complete(c *classic) {
	m.timers.stop(&c.joinTimer)
	c.first = false
	for _, id := range c.ids() {
		if member := c.members[id]; member.join == nil && member.instance == nil {
			m.remove(c, id)
		}
	}
	if !c.electJoined() && len(c.members) > 0 {
		// No member has rejoined yet, so keep waiting.
		m.in(&c.joinTimer, c.rebalanceTimeout())
		return
	}
	c.generation++
	clear(c.unsynced)
	if len(c.members) == 0 {
		c.protocol, c.leader = nil, ""
		c.findTopics()
		m.moveTo(c, empty)
		m.script.classic(c.group.id, c.recordOf())
		return
	}
	protocol := c.choose()
	c.protocol = &protocol
	c.findTopics()
	m.moveTo(c, completing)
	for _, id := range c.ids() {
		member := c.members[id]
		if member.join != nil {
			r := c.joined(member.join.version, id)
			if c.leader == id {
				r.Members = c.roll()
			}
			m.answerJoin(c, member, r)
		}
		m.alive(member)
		member.fresh = false
		c.unsynced[id] = true
	}
	m.in(&c.syncTimer, c.rebalanceTimeout())
}

// electJoined makes a member that has joined the leader. It returns false if there is none.
func (c *classic) electJoined() bool {
	if leader := c.members[c.leader]; leader != nil && leader.join != nil {
		return true
	}
	for _, id := range c.ids() {
		if c.members[id].join != nil {
			c.leader = id
			return true
		}
	}
	return false
}

// pendingTimeout removes a member that was given an ID and did not join.
func (m *classicManager) pendingTimeout(g *group, id string) {
	c := g.classic
	if c == nil || c.pending[id] == nil {
		return
	}
	m.remove(c, id)
	if c.state == preparing && c.allJoined() {
		m.complete(c)
	}
	m.forgetIdle(g)
}

// forgetIdle drops live state that adds nothing to the group's record.
func (m *classicManager) forgetIdle(g *group) {
	if c := g.classic; c != nil && c.isIdle() && (g.record != nil || g.kept()) && len(m.script.records) == 0 {
		g.endClassic()
	}
}

// expireSession removes a member whose session has expired.
func (m *classicManager) expireSession(g *group, id string) {
	c := g.classic
	if c == nil || c.members[id] == nil || c.members[id].satisfied() {
		return
	}
	m.remove(c, id)
	m.afterRemoval(c)
}

// afterRemoval starts or advances a rebalance after members were removed.
func (m *classicManager) afterRemoval(c *classic) {
	switch {
	case c.state == classicStable || c.state == completing:
		m.prepare(c)
	case c.state == preparing && c.allJoined():
		m.complete(c)
	}
}
