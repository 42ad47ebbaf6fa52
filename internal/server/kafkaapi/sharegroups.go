package kafkaapi

import (
	"slices"
	"unicode/utf16"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/coordinator/share/stateclient"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// shareGroupHandler serves the membership and the offsets of share groups.
type shareGroupHandler struct {
	*nodeView
	responder        *responder
	auth             *accessControl
	router           *groupRouter
	replicas         localReplicas
	shareState       *stateclient.Client
	groupCoordinator Coordinator
	cluster          Cluster
}

// maxShareMemberID is the longest member ID that a share group accepts, in UTF-16 code units. It is the length of a UUID.
const maxShareMemberID = 36

func isShareMemberID(id string) bool {
	// A code unit takes one to three bytes.
	return id != "" && (len(id) <= maxShareMemberID || len(id) <= 3*maxShareMemberID && len(utf16.Encode([]rune(id))) <= maxShareMemberID)
}

func (h *shareGroupHandler) shareGroupHeartbeat(c *call, q *wire.ShareGroupHeartbeatRequest) {
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewShareGroupHeartbeatResponse()
		r.ErrorCode = int16(e)
		return r
	}
	switch e := h.checkShareGroup(c, acl.Read, q.GroupID); {
	case e != wire.None:
		h.responder.reply(c, rejected(e))
	case !isShareMemberID(q.MemberID):
		h.responder.reply(c, rejected(wire.InvalidRequest))
	case !h.auth.authorizeTopics(c, acl.Describe, q.SubscribedTopicNames):
		h.responder.reply(c, rejected(wire.TopicAuthorizationFailed))
	default:
		h.router.submitToGroup(c, q.GroupID, q, rejected)
	}
}

// authorizeTopics reports whether the caller may perform an operation on all of the topics.
func (a *accessControl) authorizeTopics(c *call, o acl.Operation, topics []string) bool {
	return !slices.ContainsFunc(topics, func(topic string) bool { return !a.authorizeTopic(c, o, topic) })
}

func (h *shareGroupHandler) shareGroupDescribe(c *call, q *wire.ShareGroupDescribeRequest) {
	q.GroupIDs = unique(q.GroupIDs)
	r, missing := wire.NewShareGroupDescribeResponse(), wire.NotCoordinator
	if !group.ShareGroupsEnabled(h.image()) {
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
		parts[i].in = h.router.groupInput(c, &wire.ShareGroupDescribeRequest{GroupIDs: parts[i].pick(q.GroupIDs)})
	}
	rights, sees := h.auth.groupOperations(c), h.auth.topicRequirement(c)
	h.router.gather(c, parts, func(p shardPart, got any, e wire.ErrorCode) {
		for n, at := range p.groupIndexes {
			g := &r.Groups[at]
			g.ErrorCode = int16(e)
			if e != wire.None {
				continue
			}
			*g = got.(*wire.ShareGroupDescribeResponse).Groups[n]
			if sees != nil && !canDescribeShareGroup(g, sees) {
				hidden := hiddenGroup(g.GroupID)
				g.Reset()
				g.GroupID, g.ErrorCode, g.ErrorMessage = hidden.GroupID, hidden.ErrorCode, hidden.ErrorMessage
			}
			if q.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = rights(g.GroupID)
			}
		}
	}, func() wire.Response { return r })
}

// canDescribeShareGroup reports whether the caller may describe every topic assigned to a group's members.
func canDescribeShareGroup(g *wire.ShareGroupDescribeResponseDescribedGroup, sees func(topic string) bool) bool {
	for i := range g.Members {
		for _, t := range g.Members[i].Assignment.TopicPartitions {
			if !sees(t.TopicName) {
				return false
			}
		}
	}
	return true
}
