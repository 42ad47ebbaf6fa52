package kafkaapi

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// describeTransactions queries the coordinator shard of each transactional id.
func (h *txnHandler) describeTransactions(c *call, q *wire.DescribeTransactionsRequest) {
	q.TransactionalIDs = unique(q.TransactionalIDs)
	r := wire.NewDescribeTransactionsResponse()
	var inputs []shardInput
	var requested []int
	for i, id := range q.TransactionalIDs {
		x := wire.Extend(&r.TransactionStates)
		x.TransactionalID = id
		shard := h.txnShard(id)
		switch {
		case !h.auth.authorize(c, acl.Describe, acl.TransactionalID, id):
			x.ErrorCode = int16(wire.TransactionalIDAuthorizationFailed)
		case id == "":
			x.ErrorCode = int16(wire.InvalidRequest)
		case shard < 0:
			x.ErrorCode = int16(wire.NotCoordinator)
		default:
			one := wire.NewDescribeTransactionsRequest()
			one.TransactionalIDs = q.TransactionalIDs[i : i+1]
			inputs, requested = append(inputs, shardInput{shard, txnInput(c, one)}), append(requested, i)
		}
	}
	sees := h.auth.topicFilter(c)
	h.responder.submitAll(c, h.txnCoordinator, inputs, func(got []any, errs []error) wire.Response {
		for n, i := range requested {
			if errs[n] != nil {
				r.TransactionStates[i].ErrorCode = int16(code(errs[n]))
				continue
			}
			if of := got[n].(*wire.DescribeTransactionsResponse).TransactionStates; len(of) == 1 {
				if sees != nil {
					of[0].Topics = slices.DeleteFunc(of[0].Topics, func(t wire.DescribeTransactionsResponseTopicData) bool { return !sees(t.Topic) })
				}
				r.TransactionStates[i] = of[0]
			}
		}
		return r
	})
}
