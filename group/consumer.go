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
	// serverAssignor is the assignor that the member asks for, or nil for the broker's default.
	serverAssignor *string
	// assignedByID is the last assignment, by topic id; nil before the first.
	assignedByID []wire.ConsumerGroupHeartbeatResponseTopicPartitions
	// ownedSent and subscriptionSent mean that the coordinator knows the owned partitions and the subscription, respectively.
	ownedSent, subscriptionSent bool
	// ownedInFlight is true while a heartbeat with the owned partitions is in flight. Partitions that it omits may be
	// assigned to others.
	ownedInFlight bool
	// maybeJoined means that a joining heartbeat got no response, so the member may be in the group.
	maybeJoined bool
	// lookupAt is when to retry resolving unknown topic ids.
	lookupAt time.Time
	// unreleasedSince is when UNRELEASED_INSTANCE_ID was first returned.
	unreleasedSince time.Time
}

// Member epochs with a special meaning.
const (
	epochJoin        = 0
	epochLeave       = -1
	epochStaticLeave = -2 // A static member leaves temporarily.
)

// unknownTopicInterval is the delay before an unknown topic id is looked up again. The topic was deleted, or the broker's
// metadata lags.
const unknownTopicInterval = time.Second

func (m *Member) nextConsumer(now time.Time) Step {
	switch {
	case m.state == stateUnjoined && m.mustRelease(): // A member must own no partitions when it joins.
		return Step{}
	case m.state == stateUnjoined, !m.ownedSent, !m.subscriptionSent, !now.Before(m.heartbeatAt):
		return m.send(m.heartbeatRequest())
	case !m.lookupAt.IsZero() && !now.Before(m.lookupAt):
		return Step{Know: true}
	case !m.lookupAt.IsZero() && m.lookupAt.Before(m.heartbeatAt):
		return Step{At: m.lookupAt}
	}
	return Step{At: m.heartbeatAt}
}

// heartbeatRequest builds the heartbeat of either protocol.
func (m *Member) heartbeatRequest() wire.Request {
	if !m.consumer {
		q := wire.NewHeartbeatRequest()
		q.GroupID, q.GenerationID, q.MemberID, q.GroupInstanceID = m.o.Group, m.epoch, m.id, m.instance()
		return q
	}
	q := wire.NewConsumerGroupHeartbeatRequest()
	q.GroupID, q.MemberID, q.MemberEpoch, q.InstanceID = m.o.Group, m.id, m.epoch, m.instance()
	if m.epoch == epochJoin || !m.subscriptionSent {
		q.SubscribedTopicNames = append([]string{}, m.topics...)
		q.ServerAssignor = m.serverAssignor
		q.RebalanceTimeoutMs = int32(m.o.RebalanceTimeout.Milliseconds())
		if m.o.Rack != "" {
			q.RackID = &m.o.Rack
		}
	}
	if m.epoch == epochJoin || !m.subscriptionSent || !m.ownedSent {
		q.TopicPartitions, m.ownedInFlight = m.ownedByID(), true
	}
	m.ownedSent, m.subscriptionSent = true, true // Reset if the request fails.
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

// leaveRequest builds the request that leaves the group, or returns nil if none is needed.
func (m *Member) leaveRequest() wire.Request {
	if m.state == stateUnjoined && m.epoch <= 0 && (m.id == "" || m.consumer && !m.maybeJoined) {
		return nil
	}
	if !m.consumer {
		return m.leaveClassic()
	}
	q := wire.NewConsumerGroupHeartbeatRequest()
	q.GroupID, q.MemberID, q.MemberEpoch, q.InstanceID = m.o.Group, m.id, epochLeave, m.instance()
	if m.o.InstanceID != "" {
		q.MemberEpoch = epochStaticLeave
	}
	return q
}

// handleConsumerHeartbeatResponse handles a ConsumerGroupHeartbeat response.
func (m *Member) handleConsumerHeartbeatResponse(now time.Time, r *wire.ConsumerGroupHeartbeatResponse) {
	m.maybeJoined = m.maybeJoined && wire.ErrorCode(r.ErrorCode) != wire.None
	switch code := wire.ErrorCode(r.ErrorCode); code {
	case wire.None:
	case wire.UnsupportedVersion, wire.GroupIDNotFound, wire.InconsistentGroupProtocol:
		switch {
		case m.epoch != epochJoin: // The group no longer uses this protocol.
			m.resetMembership()
		case m.o.Protocol == Automatic:
			m.becomeClassic()
		default:
			m.handleErrorCode(now, code, r.ErrorMessage)
		}
		return
	case wire.UnreleasedInstanceID: // The id is held by a crashed incarnation of this member, or by another member.
		if m.unreleasedSince.IsZero() {
			m.unreleasedSince = now
		}
		if now.Sub(m.unreleasedSince) > m.o.SessionTimeout+requestTimeout {
			m.fail(ErrFenced)
			return
		}
		m.backOff(now, code)
		return
	default:
		m.ownedSent, m.subscriptionSent = false, false
		m.handleErrorCode(now, code, r.ErrorMessage)
		return
	}
	m.state, m.epoch, m.failures, m.unreleasedSince, m.ownedInFlight = stateStable, r.MemberEpoch, 0, time.Time{}, false
	m.interval = time.Duration(r.HeartbeatIntervalMs) * time.Millisecond
	m.heartbeatAt = now.Add(m.interval)
	if r.MemberID != nil && *r.MemberID != "" {
		m.id = string([]byte(*r.MemberID))
	}
	if r.Assignment != nil {
		before := m.target
		m.assignedByID = append([]wire.ConsumerGroupHeartbeatResponseTopicPartitions{}, r.Assignment.TopicPartitions...)
		m.resolveTopicIDs(now)
		if len(without(before, m.target)) > 0 { // A revoked partition may never have been taken, so nothing else would acknowledge the revocation.
			m.ownedSent = false
		}
	}
}

// resolveTopicIDs maps the assigned topic ids to names. Unknown ids are looked up again at the given time.
func (m *Member) resolveTopicIDs(again time.Time) {
	if m.assignedByID == nil {
		return
	}
	before := slices.Concat(m.target, m.owned)
	m.hasTarget, m.target, m.lookupAt = true, nil, time.Time{}
	for _, t := range m.assignedByID {
		name, known := m.nameOf(model.TopicID(t.TopicID), before)
		if !known {
			m.lookupAt = again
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
	if i := slices.IndexFunc(m.metadata, func(k Topic) bool { return k.ID == id }); i >= 0 {
		return m.metadata[i].Name, true
	}
	if i := slices.IndexFunc(before, func(p Partition) bool { return p.ID == id }); i >= 0 {
		return before[i].Topic, true
	}
	return "", false
}

// canFallBack reports whether the member has not joined yet and may fall back to the classic protocol.
func (m *Member) canFallBack() bool {
	return m.consumer && m.o.Protocol == Automatic && m.epoch == epochJoin
}

func (m *Member) becomeClassic() {
	m.consumer, m.id, m.epoch, m.rejoin, m.ownedInFlight = false, "", -1, true, false
	m.state, m.interval = stateUnjoined, min(m.o.Heartbeat, m.o.SessionTimeout/3)
}

// String describes the member's state, for logs and tests.
func (m *Member) String() string {
	return fmt.Sprintf("member %q of %q, epoch %d, state %d, with %v of %v", m.id, m.o.Group, m.epoch, m.state, m.owned, m.target)
}
