package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// consumerMember is what a member of the consumer protocol knows besides.
type consumerMember struct {
	// given is what the broker said last, by ids of topics; nil before.
	given []wire.ConsumerGroupHeartbeatResponseTopicPartitions
	// said and subscribed tell that the broker knows what the member has, and wants.
	said, subscribed bool
	// claiming is true from when the broker is told what the member has, until it answers:
	// what was not told may be given to others.
	claiming bool
	// knocked says that a heartbeat with which it joins had no answer: the group may count it in.
	knocked bool
	// knowAt is when to look again for topics of which only the id is known.
	knowAt time.Time
	// unreleased is since when another member is thought to have the instance id.
	unreleased time.Time
}

// Epochs with a meaning of their own.
const (
	epochJoin   = 0
	epochLeave  = -1
	epochAbsent = -2 // A static member leaves and may come back.
)

// unknownPause is how long a topic without a name is left alone: it was deleted, or is too
// new for the broker that was asked.
const unknownPause = time.Second

func (m *Member) nextConsumer(now time.Time) Step {
	switch {
	case m.state == out && m.changing(): // It must have nothing when it joins.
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

// beat is the heartbeat of either protocol.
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
	m.said, m.subscribed = true, true // Until it turns out that nobody heard.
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

// leave is how a member says goodbye in its protocol, nil if nobody has to know.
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

// heard takes the answer to a heartbeat of the consumer protocol.
func (m *Member) heard(now time.Time, r *wire.ConsumerGroupHeartbeatResponse) {
	m.knocked = m.knocked && wire.ErrorCode(r.ErrorCode) != wire.None
	switch code := wire.ErrorCode(r.ErrorCode); code {
	case wire.None:
	case wire.UnsupportedVersion, wire.GroupIDNotFound, wire.InconsistentGroupProtocol:
		switch {
		case m.epoch != epochJoin: // It was a group of this protocol, and is no more.
			m.drop()
		case m.o.Protocol == Automatic:
			m.becomeClassic()
		default:
			m.refuse(now, code, r.ErrorMessage)
		}
		return
	case wire.UnreleasedInstanceID: // By a life of ours that ended without a word, or by somebody else.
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
		if len(without(before, m.target)) > 0 { // What is taken back may never have been the owner's: nobody else would say so.
			m.said = false
		}
	}
}

// resolve gives names to the topics that the broker spoke of. Those without one are looked for at
// that time.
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

// nameOf is a topic's name. Of those that the member had before it is known although they are deleted: a
// coordinator that has not heard of that would wait for ever to be told that the member let go of them, if
// it had told so already.
func (m *Member) nameOf(id model.TopicID, before []Partition) (name string, known bool) {
	if i := slices.IndexFunc(m.known, func(k Topic) bool { return k.ID == id }); i >= 0 {
		return m.known[i].Name, true
	}
	if i := slices.IndexFunc(before, func(p Partition) bool { return p.ID == id }); i >= 0 {
		return before[i].Topic, true
	}
	return "", false
}

// mayChoose reports that the member has not joined yet, and may speak the other protocol.
func (m *Member) mayChoose() bool {
	return m.consumer && m.o.Protocol == Automatic && m.epoch == epochJoin
}

func (m *Member) becomeClassic() {
	m.consumer, m.id, m.epoch, m.rejoin, m.claiming = false, "", -1, true, false
	m.state, m.interval = out, min(m.o.Heartbeat, m.o.SessionTimeout/3)
}

// String says how far the member has come, for logs and tests.
func (m *Member) String() string {
	return fmt.Sprintf("member %q of %q, epoch %d, state %d, with %v of %v", m.id, m.o.Group, m.epoch, m.state, m.owned, m.target)
}
