package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// txnInput builds the input for a transactional ID's shard.
func txnInput(c *call, body wire.Request) txn.Request {
	return txn.Request{Body: body, Version: c.Version, Bytes: readBytes * c.bytes}
}

// submitAsProducer is submitToTxn after checking WRITE on the transactional ID.
func (s *session) submitAsProducer(c *call, id string, in txn.Request, rejected func(wire.ErrorCode) wire.Response) {
	if !s.authorize(c, acl.Write, acl.TransactionalID, id) {
		s.reply(c, rejected(wire.TransactionalIDAuthorizationFailed))
		return
	}
	s.submitToTxn(c, id, in, rejected)
}

// submitToTxn submits a request to the coordinator shard of a transactional id.
func (s *session) submitToTxn(c *call, id string, in txn.Request, rejected func(wire.ErrorCode) wire.Response) {
	shard := s.txnShard(id)
	if shard < 0 {
		s.reply(c, rejected(wire.NotCoordinator))
		return
	}
	s.submit(c, s.opts.Transactions, coordinatorKey{"txn", id}, shard, in, rejected)
}
