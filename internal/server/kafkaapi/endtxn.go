package kafkaapi

import (
	"github.com/barnabas-log/barnabas/wire"
)

func (h *txnHandler) endTxn(c *call, q *wire.EndTxnRequest) {
	h.submitAsProducer(c, q.TransactionalID, txnInput(c, q), func(e wire.ErrorCode) wire.Response {
		r := wire.NewEndTxnResponse()
		r.ErrorCode = int16(e)
		return r
	})
}
