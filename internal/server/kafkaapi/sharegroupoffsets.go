package kafkaapi

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// checkShareGroup checks that share groups are enabled, and that the caller may perform an operation on the group.
func (s *session) checkShareGroup(c *call, o acl.Operation, id string) wire.ErrorCode {
	switch {
	case !group.ShareGroupsEnabled(s.opts.Metadata.Image()):
		return wire.UnsupportedVersion
	case !s.authorize(c, o, acl.Group, id):
		return wire.GroupAuthorizationFailed
	}
	return wire.None
}

// withMessage returns an error's code and its default message.
func withMessage(e wire.ErrorCode) (int16, *string) { return int16(e), new(e.Message()) }

func (s *session) alterShareGroupOffsets(c *call, q *wire.AlterShareGroupOffsetsRequest) {
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewAlterShareGroupOffsetsResponse()
		r.ErrorCode, r.ErrorMessage = withMessage(e)
		return r
	}
	if e := s.checkShareGroup(c, acl.Read, q.GroupID); e != wire.None {
		s.reply(c, rejected(e))
		return
	}
	var denied []wire.AlterShareGroupOffsetsRequestTopic
	q.Topics, denied = splitByAuthorization(s, c, acl.Read, q.Topics, func(t *wire.AlterShareGroupOffsetsRequestTopic) (string, model.TopicID) {
		return t.TopicName, model.TopicID{}
	})
	c.amend = func(resp wire.Response) {
		r := resp.(*wire.AlterShareGroupOffsetsResponse)
		if r.ErrorCode != 0 {
			return
		}
		for _, t := range denied {
			x := wire.Extend(&r.Responses)
			x.TopicName = t.TopicName
			if topic := s.opts.Metadata.Image().Topic(t.TopicName); topic != nil {
				x.TopicID = topic.ID
			}
			for _, p := range t.Partitions {
				y := wire.Extend(&x.Partitions)
				y.PartitionIndex = p.PartitionIndex
				y.ErrorCode, y.ErrorMessage = withMessage(wire.TopicAuthorizationFailed)
			}
		}
	}
	s.submitToGroup(c, q.GroupID, q, rejected)
}

func (s *session) deleteShareGroupOffsets(c *call, q *wire.DeleteShareGroupOffsetsRequest) {
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewDeleteShareGroupOffsetsResponse()
		r.ErrorCode, r.ErrorMessage = withMessage(e)
		return r
	}
	if e := s.checkShareGroup(c, acl.Delete, q.GroupID); e != wire.None {
		s.reply(c, rejected(e))
		return
	}
	var denied []wire.DeleteShareGroupOffsetsRequestTopic
	q.Topics, denied = splitByAuthorization(s, c, acl.Read, q.Topics, func(t *wire.DeleteShareGroupOffsetsRequestTopic) (string, model.TopicID) {
		return t.TopicName, model.TopicID{}
	})
	c.amend = func(resp wire.Response) {
		r := resp.(*wire.DeleteShareGroupOffsetsResponse)
		if r.ErrorCode != 0 {
			return
		}
		for _, t := range denied {
			x := wire.Extend(&r.Responses)
			x.TopicName = t.TopicName
			x.ErrorCode, x.ErrorMessage = withMessage(wire.TopicAuthorizationFailed)
		}
	}
	s.submitToGroup(c, q.GroupID, q, rejected)
}

// CallShareCoordinator delivers a group shard's request to the share coordinator, and sets the response.
func (a *API) CallShareCoordinator(ctx context.Context, x *group.ShareStateCall) {
	if x.Initialize != nil {
		x.Initialized = a.shareState.Initialize(ctx, x.Initialize)
		return
	}
	x.Deleted = a.shareState.Delete(ctx, x.Delete)
}
