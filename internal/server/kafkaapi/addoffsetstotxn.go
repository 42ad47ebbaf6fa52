package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func (h *txnHandler) addOffsetsToTxn(c *call, q *wire.AddOffsetsToTxnRequest) {
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewAddOffsetsToTxnResponse()
		r.ErrorCode = int16(e)
		return r
	}
	switch {
	case !h.auth.authorize(c, acl.Write, acl.TransactionalID, q.TransactionalID):
		h.responder.reply(c, rejected(wire.TransactionalIDAuthorizationFailed))
		return
	case !h.auth.authorize(c, acl.Read, acl.Group, q.GroupID):
		h.responder.reply(c, rejected(wire.GroupAuthorizationFailed))
		return
	}
	t, err := h.stateTopics.stateTopic(c, metadata.OffsetsTopic)
	if err != nil {
		h.responder.reply(c, rejected(code(err)))
		return
	}
	in := txnInput(c, q)
	in.Partition = model.Partition{Topic: t.Name, Index: coordinator.Partition(q.GroupID, int32(len(t.Partitions)))}
	h.submitToTxn(c, q.TransactionalID, in, rejected)
}
