package kafkaapi

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// streamsGroupHandler serves streams groups and creates their internal topics.
type streamsGroupHandler struct {
	*nodeView
	responder        *responder
	auth             *accessControl
	controller       *controllerLink
	router           *groupRouter
	groupCoordinator Coordinator

	topicCreations topicCreations
}

// checkStreamsGroup checks that streams groups are enabled, and that the caller may be a member of the group.
func (h *streamsGroupHandler) checkStreamsGroup(c *call, id string) wire.ErrorCode {
	switch {
	case !h.streamsGroupsEnabled():
		return wire.UnsupportedVersion
	case !h.auth.authorize(c, acl.Read, acl.Group, id):
		return wire.GroupAuthorizationFailed
	}
	return wire.None
}

func (h *streamsGroupHandler) streamsGroupsEnabled() bool {
	return group.StreamsGroupsEnabled(&h.config.Coordinators.Groups, h.image())
}

func streamsHeartbeatError(e wire.ErrorCode, message *string) wire.Response {
	r := wire.NewStreamsGroupHeartbeatResponse()
	r.ErrorCode, r.ErrorMessage = int16(e), message
	return r
}

func (h *streamsGroupHandler) streamsGroupHeartbeat(c *call, q *wire.StreamsGroupHeartbeatRequest) {
	if e := h.checkStreamsGroup(c, q.GroupID); e != wire.None {
		h.responder.reply(c, streamsHeartbeatError(e, nil))
		return
	}
	if r := h.checkTopologyTopics(c, q.Topology); r != nil {
		h.responder.reply(c, r)
		return
	}
	countJoin(c, q.GroupID, q)
	shard := h.groupShard(q.GroupID)
	if shard < 0 {
		h.responder.reply(c, streamsHeartbeatError(wire.NotCoordinator, nil))
		return
	}
	caller := *c
	caller.ClientID = nil // It points into the request buffer.
	h.responder.submitAll(c, h.groupCoordinator, []shardInput{{shard, h.router.groupInput(c, q)}}, func(got []any, errs []error) wire.Response {
		switch reply := got[0].(type) {
		case group.MissingTopics:
			h.createInternalTopics(&caller, reply)
			return reply.Response
		case wire.Response:
			return reply
		}
		return streamsHeartbeatError(code(errs[0]), nil)
	})
}

// checkTopologyTopics returns an error response if the caller may not use the topics of a topology.
func (h *streamsGroupHandler) checkTopologyTopics(c *call, t *wire.StreamsGroupHeartbeatRequestTopology) wire.Response {
	if t == nil {
		return nil
	}
	var topics, internal, invalid []string
	for _, sub := range t.Subtopologies {
		topics = append(append(topics, sub.SourceTopics...), sub.RepartitionSinkTopics...)
		for _, topic := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			topics = append(topics, topic.Name)
		}
	}
	topics = unique(topics)
	for _, name := range topics {
		if metadata.IsInternalTopic(name) {
			internal = append(internal, name)
		} else if controller.CheckName(name) != nil {
			invalid = append(invalid, name)
		}
	}
	switch {
	case len(internal) > 0:
		return streamsHeartbeatError(wire.StreamsInvalidTopology,
			truncateMessage("Use of Kafka internal topics "+strings.Join(internal, ",")+" in a Kafka Streams topology is prohibited."))
	case len(invalid) > 0:
		return streamsHeartbeatError(wire.StreamsInvalidTopology, truncateMessage("Topic names "+strings.Join(invalid, ",")+" are not valid topic names."))
	case !h.auth.authorizeTopics(c, acl.Describe, topics):
		return streamsHeartbeatError(wire.TopicAuthorizationFailed, nil)
	}
	return nil
}

// updateTopologyDescription responds as a Kafka broker without the Java plugin that stores descriptions (KIP-1331).
// Clients send the request only if a heartbeat response asks for it.
func (h *streamsGroupHandler) updateTopologyDescription(c *call, q *wire.StreamsGroupTopologyDescriptionUpdateRequest) wire.Response {
	r := wire.NewStreamsGroupTopologyDescriptionUpdateResponse()
	if e := h.checkStreamsGroup(c, q.GroupID); e != wire.None {
		r.ErrorCode = int16(e)
		return r
	}
	r.ErrorCode, r.ErrorMessage = int16(wire.UnsupportedVersion), new("The broker has no streams group topology description plugin configured.")
	return r
}

func (h *streamsGroupHandler) streamsGroupDescribe(c *call, q *wire.StreamsGroupDescribeRequest) {
	q.GroupIDs = unique(q.GroupIDs)
	r, missing := wire.NewStreamsGroupDescribeResponse(), wire.NotCoordinator
	if !h.streamsGroupsEnabled() {
		missing = wire.UnsupportedVersion
	}
	for _, id := range q.GroupIDs {
		x := wire.Extend(&r.Groups)
		x.GroupID, x.ErrorCode = id, int16(missing)
	}
	if missing == wire.UnsupportedVersion {
		h.responder.reply(c, r)
		return
	}
	parts := h.router.byShard(c, acl.Describe, len(q.GroupIDs), func(i int) (string, *int16) { return q.GroupIDs[i], &r.Groups[i].ErrorCode })
	for i := range parts {
		parts[i].in = h.router.groupInput(c, &wire.StreamsGroupDescribeRequest{GroupIDs: parts[i].pick(q.GroupIDs), IncludeTopologyDescription: q.IncludeTopologyDescription})
	}
	rights, sees := h.auth.groupOperations(c), h.auth.topicRequirement(c)
	h.router.gather(c, parts, func(p shardPart, got any, e wire.ErrorCode) {
		for n, at := range p.groupIndexes {
			g := &r.Groups[at]
			g.ErrorCode = int16(e)
			if e != wire.None {
				continue
			}
			*g = got.(*wire.StreamsGroupDescribeResponse).Groups[n]
			if sees != nil && g.Topology != nil && !canDescribeTopology(g.Topology, sees) {
				g.Reset()
				g.GroupID, g.ErrorCode = q.GroupIDs[at], int16(wire.TopicAuthorizationFailed)
				g.ErrorMessage = new("The described group uses topics that the client is not authorized to describe.")
			}
			if q.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = rights(g.GroupID)
			}
		}
	}, func() wire.Response { return r })
}

// canDescribeTopology reports whether the caller may describe every topic of a topology.
func canDescribeTopology(t *wire.StreamsGroupDescribeResponseTopology, sees func(topic string) bool) bool {
	for _, sub := range t.Subtopologies {
		topics := slices.Concat(sub.SourceTopics, sub.RepartitionSinkTopics)
		for _, topic := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			topics = append(topics, topic.Name)
		}
		if slices.ContainsFunc(topics, func(topic string) bool { return !sees(topic) }) {
			return false
		}
	}
	return true
}
