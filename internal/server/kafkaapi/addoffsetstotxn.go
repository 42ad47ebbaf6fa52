package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func (s *session) addOffsetsToTxn(c *call, q *wire.AddOffsetsToTxnRequest) {
	rejected := func(e wire.ErrorCode) wire.Response {
		r := wire.NewAddOffsetsToTxnResponse()
		r.ErrorCode = int16(e)
		return r
	}
	switch {
	case !s.authorize(c, acl.Write, acl.TransactionalID, q.TransactionalID):
		s.reply(c, rejected(wire.TransactionalIDAuthorizationFailed))
		return
	case !s.authorize(c, acl.Read, acl.Group, q.GroupID):
		s.reply(c, rejected(wire.GroupAuthorizationFailed))
		return
	}
	t, err := s.stateTopic(controller.OffsetsTopic)
	if err != nil {
		s.reply(c, rejected(code(err)))
		return
	}
	in := txnInput(c, q)
	in.Partition = model.Partition{Topic: t.Name, Index: coordinator.Partition(q.GroupID, int32(len(t.Partitions)))}
	s.submitToTxn(c, q.TransactionalID, in, rejected)
}
