package kafkaapi

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

func (s *session) joinGroup(c *call, q *wire.JoinGroupRequest) {
	member, version := strings.Clone(q.MemberID), c.Version // A join may wait a long time and must not retain the frame.
	s.submitAsMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewJoinGroupResponse()
		r.ErrorCode, r.MemberID = int16(e), member
		if e == wire.GroupAuthorizationFailed {
			r.MemberID, r.ProtocolName = "", nil
		}
		if version < 7 {
			r.ProtocolName = new("")
		}
		return r
	})
}

func (s *session) syncGroup(c *call, q *wire.SyncGroupRequest) {
	s.submitAsMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewSyncGroupResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

func (s *session) heartbeat(c *call, q *wire.HeartbeatRequest) {
	s.submitAsMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewHeartbeatResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

func (s *session) leaveGroup(c *call, q *wire.LeaveGroupRequest) {
	s.submitAsMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewLeaveGroupResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

func (s *session) consumerGroupHeartbeat(c *call, q *wire.ConsumerGroupHeartbeatRequest) {
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewConsumerGroupHeartbeatResponse()
		r.ErrorCode = int16(e)
		return r
	}
	if !s.consumerProtocolEnabled() {
		s.reply(c, rejected(wire.UnsupportedVersion))
		return
	}
	if !s.authorize(c, acl.Read, acl.Group, q.GroupID) {
		s.reply(c, rejected(wire.GroupAuthorizationFailed))
		return
	}
	for _, topic := range q.SubscribedTopicNames {
		if !s.authorizeTopic(c, acl.Describe, topic) {
			s.reply(c, rejected(wire.TopicAuthorizationFailed))
			return
		}
	}
	s.submitToGroup(c, q.GroupID, q, rejected)
}

// consumerProtocolEnabled reports whether the consumer group protocol is enabled. If not, clients get that error whether or
// not a coordinator exists.
func (s *session) consumerProtocolEnabled() bool {
	return group.ConsumerProtocolEnabled(&s.opts.Config.Coordinators.Groups, s.opts.Metadata.Image())
}
