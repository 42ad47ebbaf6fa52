package group

import "strings"

// sessions holds the timers of the members of a share group or streams group, by member ID.
type sessions map[string]*memberTimers

// renewSession starts or restarts a member's session timer, and returns the member's timers.
func (m *shard) renewSession(all sessions, group, member string, millis int32) *memberTimers {
	t := all[member]
	if t == nil {
		t = &memberTimers{session: timer{kind: sessionTimeout, group: group, member: strings.Clone(member)}}
		all[t.session.member] = t
	}
	m.startTimer(&t.session, millis)
	return t
}

// endSession stops a member's timers.
func (m *shard) endSession(all sessions, member string) {
	if t := all[member]; t != nil {
		m.timers.stop(&t.session)
		m.timers.stop(t.revoke)
		delete(all, member)
	}
}
