package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// txnQuestion builds the input for a transactional ID's shard.
func txnQuestion(c *call, body wire.Request) txn.Request {
	return txn.Request{Body: body, Version: c.Version, Bytes: readBytes * c.bytes}
}

// askProducer is askTxn after checking WRITE on the transactional ID.
func (s *session) askProducer(c *call, id string, in txn.Request, refused func(wire.ErrorCode) wire.Response) {
	if !s.may(c, acl.Write, acl.TransactionalID, id) {
		s.reply(c, refused(wire.TransactionalIDAuthorizationFailed))
		return
	}
	s.askTxn(c, id, in, refused)
}

// askTxn gives a request to the shard of a transactional id.
func (s *session) askTxn(c *call, id string, in txn.Request, refused func(wire.ErrorCode) wire.Response) {
	shard := s.txnShard(id)
	if shard < 0 {
		s.reply(c, refused(wire.NotCoordinator))
		return
	}
	s.ask(c, s.opts.Transactions, shard, in, refused)
}
