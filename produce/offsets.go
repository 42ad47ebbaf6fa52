package produce

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// GroupOffsets are the offsets that a consumer group member wants to commit.
type GroupOffsets struct {
	Group string
	// Member, Instance and Generation identify the member, so that it is fenced if it has lost its partitions
	// (KIP-447). If Member is empty, none of them is sent.
	Member     string
	Instance   string // the group.instance.id, or "" if the member has none
	Generation int32
	// Next is the next offset to consume for each partition.
	Next map[model.Partition]model.Offset
}

// SendOffsets adds a consumer's offsets to the transaction, so that they are committed atomically with its records.
// This is the basis of exactly-once processing.
func (p *Producer) SendOffsets(ctx context.Context, o GroupOffsets) error {
	p.mu.Lock()
	err := p.usableLocked()
	id, version, number := p.mu.id, p.mu.txnVersion, p.mu.txnCount
	some := err == nil && len(o.Next) > 0 // Without offsets Kafka would not start the transaction, and the commit would fail.
	p.mu.txn.started = p.mu.txn.started || some
	p.mu.Unlock()
	if !some {
		return err
	}
	overLocked := func() bool { return !p.mu.txn.open || p.mu.txnCount != number }
	send := func(kind cluster.CoordinatorKind, key string, once func(context.Context, cluster.Broker) error) error {
		return p.sendToCoordinator(ctx, kind, key, func(ctx context.Context, b cluster.Broker) error {
			p.mu.Lock()
			over := overLocked()
			p.mu.Unlock()
			if over { // Another goroutine ended the transaction. The offsets must not join the next one.
				return wire.InvalidTxnState
			}
			return once(ctx, b)
		})
	}
	if version != txnV2 {
		err = send(cluster.OfTransaction, p.opts.TransactionalID, func(ctx context.Context, b cluster.Broker) error { return p.addOffsets(ctx, b, id, o.Group) })
	}
	if err == nil {
		err = send(cluster.OfGroup, o.Group, func(ctx context.Context, b cluster.Broker) error { return p.commitOffsets(ctx, b, id, version, &o) })
	}
	if err == nil {
		return nil
	}
	// Abort determines whether the producer is fenced. The rejected epoch may be one that it has bumped itself.
	err = fmt.Errorf("produce: offsets of group %s: %w", o.Group, err)
	p.mu.Lock()
	if !overLocked() {
		p.requireAbortLocked(err)
	}
	p.mu.Unlock()
	p.runCallbacks()
	return err
}

// addOffsets adds a group to the transaction.
func (p *Producer) addOffsets(ctx context.Context, b cluster.Broker, id producerIdentity, group string) error {
	req := wire.NewAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.GroupID = p.opts.TransactionalID, int64(id.id), id.epoch, group
	resp, err := cluster.Request[*wire.AddOffsetsToTxnResponse](ctx, b, req)
	if err != nil {
		return err
	}
	return cluster.ResponseError(resp.ErrorCode, nil)
}

func (p *Producer) commitOffsets(ctx context.Context, b cluster.Broker, id producerIdentity, version txnVersion, o *GroupOffsets) error {
	req := wire.NewTxnOffsetCommitRequest()
	req.TransactionalID, req.GroupID, req.ProducerID, req.ProducerEpoch = p.opts.TransactionalID, o.Group, int64(id.id), id.epoch
	if o.Member != "" {
		req.MemberID, req.GenerationIDOrMemberEpoch = o.Member, o.Generation
		if o.Instance != "" {
			req.GroupInstanceID = &o.Instance
		}
	}
	at := map[string]int{}
	for place, next := range o.Next {
		i, ok := at[place.Topic]
		if !ok {
			i = len(req.Topics)
			at[place.Topic] = i
			wire.Extend(&req.Topics).Name = place.Topic
		}
		q := wire.Extend(&req.Topics[i].Partitions)
		q.PartitionIndex, q.CommittedOffset, q.CommittedMetadata = place.Index, int64(next), new("")
	}
	resp, err := cluster.Request[*wire.TxnOffsetCommitResponse](ctx, b, version.capRequest(req))
	if err != nil {
		return err
	}
	var first error
	resp.EachError(func(code wire.ErrorCode) {
		if first == nil {
			first = code
		}
	})
	return first
}
