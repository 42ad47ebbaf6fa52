package kafkaapi

import (
	"github.com/barnabas-log/barnabas/wire"
)

func (s *session) endTxn(c *call, q *wire.EndTxnRequest) {
	s.submitAsProducer(c, q.TransactionalID, txnInput(c, q), func(e wire.ErrorCode) wire.Response {
		r := wire.NewEndTxnResponse()
		r.ErrorCode = int16(e)
		return r
	})
}
