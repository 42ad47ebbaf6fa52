package group

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// watch is the volatile state of a consumer group.
type watch struct {
	// fresh says that the hash of the group's topics is that of the cluster as it
	// is now, or will be when the records are applied.
	fresh bool
	// tried is the time of the last regex resolution that recorded no result, in milliseconds since 1970, or 0.
	tried   int64
	costs   map[string]int // Of regular expressions, as far as they are known.
	members map[string]*memberWatch
}

// memberWatch holds a member's timers. Nil ones have never been started.
type memberWatch struct {
	session timer
	revoke  *timer
	rejoin  *timer // Of classic members.
	resync  *timer
}

func (m *consumerManager) watchOf(g *group) *watch {
	if g.watch == nil {
		g.watch = &watch{members: map[string]*memberWatch{}}
	}
	return g.watch
}

func (m *consumerManager) watchMember(g *group, id string) *memberWatch {
	w := m.watchOf(g)
	mw := w.members[id]
	if mw == nil {
		mw = &memberWatch{session: timer{alarm: sessionAlarm, group: g.id, member: id}}
		w.members[id] = mw
	}
	return mw
}

func (m *consumerManager) unwatchMember(g *group, id string) {
	if g.watch == nil || g.watch.members[id] == nil {
		return
	}
	mw := g.watch.members[id]
	delete(g.watch.members, id)
	m.timers.stop(&mw.session)
	m.timers.stop(mw.revoke)
	m.timers.stop(mw.rejoin)
	m.timers.stop(mw.resync)
}

func (m *consumerManager) unwatch(g *group) {
	if g.watch == nil {
		return
	}
	for id := range g.watch.members {
		m.unwatchMember(g, id)
	}
	g.watch = nil
}

// resume starts the timers of a group loaded from the log.
func (m *consumerManager) resume(g *group) {
	for _, id := range g.consumer.ids() {
		m.beatsAgain(g, id)
		if member := g.consumer.members[id]; member.state == revoking {
			m.in(m.revokeTimer(g, id), member.rebalanceTimeout)
		}
	}
}

// watchClassics starts the session timers of classic members whose group is being upgraded.
func (m *consumerManager) watchClassics(g *group, c *consumer) {
	for _, id := range c.ids() {
		m.in(&m.watchMember(g, id).session, c.members[id].classic.session)
	}
}

// beatsAgain restarts a member's session timer.
func (m *consumerManager) beatsAgain(g *group, id string) {
	m.in(&m.watchMember(g, id).session, m.session(g.id))
}

func (m *consumerManager) revokeTimer(g *group, id string) *timer {
	mw := m.watchMember(g, id)
	if mw.revoke == nil {
		mw.revoke = &timer{alarm: revokeAlarm, group: g.id, member: id}
	}
	return mw.revoke
}

// watchRevocation starts the rebalance timeout of a member that must revoke partitions, and stops it otherwise.
func (m *consumerManager) watchRevocation(g *group, s *step) {
	moved := !s.next.isWhere(s.member) || s.next.id != s.member.id
	switch {
	case !moved || s.next.classic != nil:
	case s.next.state == revoking:
		m.in(m.revokeTimer(g, s.next.id), s.next.rebalanceTimeout)
	default:
		m.timers.stop(m.watchMember(g, s.next.id).revoke)
	}
}

// expectJoin starts a classic member's timeout for rejoining, unless it is already running.
func (m *consumerManager) expectJoin(g *group, member *member) {
	mw := m.watchMember(g, member.id)
	if mw.rejoin == nil {
		mw.rejoin = &timer{alarm: rejoinAlarm, group: g.id, member: member.id}
	}
	if !mw.rejoin.set {
		m.in(mw.rejoin, member.rebalanceTimeout)
	}
}

// expectSync starts a classic member's timeout for SyncGroup.
func (m *consumerManager) expectSync(g *group, id string, millis int32) {
	mw := m.watchMember(g, id)
	m.timers.stop(mw.rejoin)
	if mw.resync == nil {
		mw.resync = &timer{alarm: resyncAlarm, group: g.id, member: id}
	}
	m.in(mw.resync, millis)
}

// refresh marks the metadata hash as stale in groups that subscribe to any of topics. created means that
// one of them is new, so that regular expressions must be resolved again.
func (m *consumerManager) refresh(topics []string, created bool) {
	if created {
		m.newTopics = m.version()
	}
	for _, g := range m.groups {
		if g.consumer == nil || g.watch == nil || !g.watch.fresh {
			continue
		}
		if slices.ContainsFunc(topics, func(topic string) bool { return m.isSubscribed(g, topic) }) {
			g.watch.fresh = false
		}
	}
}

// expireSession removes a member whose session or rebalance timeout has expired.
func (m *consumerManager) expireSession(g *group, id string) {
	if g.consumer == nil {
		return
	}
	if member := g.consumer.members[id]; member != nil {
		m.expel(g, member)
	}
}

// own returns a per-group config, clamped to the broker's bounds, or usual if it is not set.

func (m *consumerManager) own(group, key string, usual, low, high time.Duration) time.Duration {
	text, ok := m.image.Config(metadata.Resource{Type: metadata.ResourceGroup, Name: group})[key]
	if !ok {
		return usual
	}
	millis, err := config.ParseInt(text)
	if err != nil {
		return usual
	}
	return min(max(time.Duration(millis)*time.Millisecond, low), high)
}

// session returns a group's session timeout in milliseconds.
func (m *consumerManager) session(group string) int32 {
	s := &m.settings
	return int32(m.own(group, "consumer.session.timeout.ms", s.ConsumerSession, s.MinConsumerSession, s.MaxConsumerSession).Milliseconds())
}

// heartbeatInterval returns a group's heartbeat interval in milliseconds.
func (m *consumerManager) heartbeatInterval(group string) int32 {
	s := &m.settings
	return int32(m.own(group, "consumer.heartbeat.interval.ms", s.ConsumerHeartbeat, s.MinHeartbeat, s.MaxHeartbeat).Milliseconds())
}

// assignmentInterval returns the minimum time between a group's assignments, in milliseconds.
func (m *consumerManager) assignmentInterval(group string) int64 {
	s := &m.settings
	return m.own(group, "consumer.assignment.interval.ms", s.AssignmentInterval, s.MinAssignment, s.MaxAssignment).Milliseconds()
}
