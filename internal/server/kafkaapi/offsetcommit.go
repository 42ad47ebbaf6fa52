package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func (h *groupHandler) offsetCommit(c *call, q *wire.OffsetCommitRequest) {
	rejected := func(topics []wire.OffsetCommitRequestTopic, e wire.ErrorCode) *wire.OffsetCommitResponse {
		r := wire.NewOffsetCommitResponse()
		for i := range topics {
			x := wire.Extend(&r.Topics)
			x.Name, x.TopicID = topics[i].Name, topics[i].TopicID
			for j := range topics[i].Partitions {
				y := wire.Extend(&x.Partitions)
				y.PartitionIndex, y.ErrorCode = topics[i].Partitions[j].PartitionIndex, int16(e)
			}
		}
		return r
	}
	if !h.auth.authorize(c, acl.Read, acl.Group, q.GroupID) {
		h.responder.reply(c, rejected(q.Topics, wire.GroupAuthorizationFailed))
		return
	}
	allowed, denied := splitByAuthorization(h.auth, c, acl.Read, q.Topics, func(t *wire.OffsetCommitRequestTopic) (string, model.TopicID) { return t.Name, t.TopicID })
	if len(denied) > 0 {
		none := rejected(denied, wire.TopicAuthorizationFailed)
		if len(allowed) == 0 {
			h.responder.reply(c, none)
			return
		}
		c.amend = func(r wire.Response) {
			of := r.(*wire.OffsetCommitResponse)
			of.Topics = append(of.Topics, none.Topics...)
		}
	}
	q.Topics = allowed
	h.router.submitToGroup(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response { return rejected(q.Topics, e) })
}
