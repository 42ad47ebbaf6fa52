package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// consumerMember is the state that only the consumer protocol needs.
type consumerMember struct {
	// given is the last assignment, by topic id; nil before the first.
	given []wire.ConsumerGroupHeartbeatResponseTopicPartitions
	// said and subscribed mean that the coordinator knows the owned partitions and the subscription, respectively.
	said, subscribed bool
	// claiming is true while a heartbeat with the owned partitions is in flight. Partitions that it omits may be
	// assigned to others.
	claiming bool
	// knocked means that a joining heartbeat got no response, so the member may be in the group.
	knocked bool
	// knowAt is when to retry resolving unknown topic ids.
	knowAt time.Time
	// unreleased is when UNRELEASED_INSTANCE_ID was first returned.
	unreleased time.Time
}

// Member epochs with a special meaning.
const (
	epochJoin   = 0
	epochLeave  = -1
	epochAbsent = -2 // A static member leaves temporarily.
)

// unknownPause is the delay before an unknown topic id is looked up again. The topic was deleted, or the broker's
// metadata lags.
const unknownPause = time.Second

func (m *Member) nextConsumer(now time.Time) Step {
	switch {
	case m.state == out && m.changing(): // A member must own no partitions when it joins.
		return Step{}
	case m.state == out, !m.said, !m.subscribed, !now.Before(m.beatAt):
		return m.ask(m.beat())
	case !m.knowAt.IsZero() && !now.Before(m.knowAt):
		return Step{Know: true}
	case !m.knowAt.IsZero() && m.knowAt.Before(m.beatAt):
		return Step{At: m.knowAt}
	}
	return Step{At: m.beatAt}
}

// beat builds the heartbeat of either protocol.
func (m *Member) beat() wire.Request {
	if !m.consumer {
		q := wire.NewHeartbeatRequest()
		q.GroupID, q.GenerationID, q.MemberID, q.GroupInstanceID = m.o.Group, m.epoch, m.id, m.instance()
		return q
	}
	q := wire.NewConsumerGroupHeartbeatRequest()
	q.GroupID, q.MemberID, q.MemberEpoch, q.InstanceID = m.o.Group, m.id, m.epoch, m.instance()
	if m.epoch == epochJoin || !m.subscribed {
		q.SubscribedTopicNames = append([]string{}, m.topics...)
		q.RebalanceTimeoutMs = int32(m.o.RebalanceTimeout.Milliseconds())
		if m.o.Rack != "" {
			q.RackID = &m.o.Rack
		}
	}
	if m.epoch == epochJoin || !m.subscribed || !m.said {
		q.TopicPartitions, m.claiming = m.ownedByID(), true
	}
	m.said, m.subscribed = true, true // Reset if the request fails.
	return q
}

func (m *Member) ownedByID() []wire.ConsumerGroupHeartbeatRequestTopicPartitions {
	list := []wire.ConsumerGroupHeartbeatRequestTopicPartitions{}
	for _, p := range m.owned {
		i := slices.IndexFunc(list, func(t wire.ConsumerGroupHeartbeatRequestTopicPartitions) bool { return t.TopicID == wire.UUID(p.ID) })
		if i < 0 {
			i = len(list)
			list = append(list, wire.ConsumerGroupHeartbeatRequestTopicPartitions{TopicID: wire.UUID(p.ID)})
		}
		list[i].Partitions = append(list[i].Partitions, p.Index)
	}
	return list
}

// leave builds the request that leaves the group, or returns nil if none is needed.
func (m *Member) leave() wire.Request {
	if m.state == out && m.epoch <= 0 && (m.id == "" || m.consumer && !m.knocked) {
		return nil
	}
	if !m.consumer {
		return m.leaveClassic()
	}
	q := wire.NewConsumerGroupHeartbeatRequest()
	q.GroupID, q.MemberID, q.MemberEpoch, q.InstanceID = m.o.Group, m.id, epochLeave, m.instance()
	if m.o.InstanceID != "" {
		q.MemberEpoch = epochAbsent
	}
	return q
}

// heard handles a ConsumerGroupHeartbeat response.
func (m *Member) heard(now time.Time, r *wire.ConsumerGroupHeartbeatResponse) {
	m.knocked = m.knocked && wire.ErrorCode(r.ErrorCode) != wire.None
	switch code := wire.ErrorCode(r.ErrorCode); code {
	case wire.None:
	case wire.UnsupportedVersion, wire.GroupIDNotFound, wire.InconsistentGroupProtocol:
		switch {
		case m.epoch != epochJoin: // The group no longer uses this protocol.
			m.drop()
		case m.o.Protocol == Automatic:
			m.becomeClassic()
		default:
			m.refuse(now, code, r.ErrorMessage)
		}
		return
	case wire.UnreleasedInstanceID: // The id is held by a crashed incarnation of this member, or by another member.
		if m.unreleased.IsZero() {
			m.unreleased = now
		}
		if now.Sub(m.unreleased) > m.o.SessionTimeout+answerPatience {
			m.fail(ErrFenced)
			return
		}
		m.pause(now, code)
		return
	default:
		m.said, m.subscribed = false, false
		m.refuse(now, code, r.ErrorMessage)
		return
	}
	m.state, m.epoch, m.failures, m.unreleased, m.claiming = in, r.MemberEpoch, 0, time.Time{}, false
	m.interval = time.Duration(r.HeartbeatIntervalMs) * time.Millisecond
	m.beatAt = now.Add(m.interval)
	if r.MemberID != nil && *r.MemberID != "" {
		m.id = string([]byte(*r.MemberID))
	}
	if r.Assignment != nil {
		before := m.target
		m.given = append([]wire.ConsumerGroupHeartbeatResponseTopicPartitions{}, r.Assignment.TopicPartitions...)
		m.resolve(now)
		if len(without(before, m.target)) > 0 { // A revoked partition may never have been taken, so nothing else would acknowledge the revocation.
			m.said = false
		}
	}
}

// resolve maps the assigned topic ids to names. Unknown ids are looked up again at the given time.
func (m *Member) resolve(again time.Time) {
	if m.given == nil {
		return
	}
	before := slices.Concat(m.target, m.owned)
	m.settled, m.target, m.knowAt = true, nil, time.Time{}
	for _, t := range m.given {
		name, known := m.nameOf(model.TopicID(t.TopicID), before)
		if !known {
			m.knowAt = again
			continue
		}
		for _, p := range t.Partitions {
			m.target = append(m.target, Partition{name, model.TopicID(t.TopicID), p})
		}
	}
	slices.SortFunc(m.target, comparePartitions)
}

// nameOf returns a topic's name, also for a deleted topic that the member was assigned before. Otherwise the member
// could release such a topic early, and a coordinator that has not seen the deletion would wait forever for the
// acknowledgement.
func (m *Member) nameOf(id model.TopicID, before []Partition) (name string, known bool) {
	if i := slices.IndexFunc(m.known, func(k Topic) bool { return k.ID == id }); i >= 0 {
		return m.known[i].Name, true
	}
	if i := slices.IndexFunc(before, func(p Partition) bool { return p.ID == id }); i >= 0 {
		return before[i].Topic, true
	}
	return "", false
}

// mayChoose reports whether the member has not joined yet and may fall back to the classic protocol.
func (m *Member) mayChoose() bool {
	return m.consumer && m.o.Protocol == Automatic && m.epoch == epochJoin
}

func (m *Member) becomeClassic() {
	m.consumer, m.id, m.epoch, m.rejoin, m.claiming = false, "", -1, true, false
	m.state, m.interval = out, min(m.o.Heartbeat, m.o.SessionTimeout/3)
}

// String describes the member's state, for logs and tests.
func (m *Member) String() string {
	return fmt.Sprintf("member %q of %q, epoch %d, state %d, with %v of %v", m.id, m.o.Group, m.epoch, m.state, m.owned, m.target)
}
