package produce

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// GroupOffsets are how far a member of a consumer group has come.
type GroupOffsets struct {
	Group string
	// Member, Instance and Generation are those of the member, so that one which has lost its
	// partitions cannot commit (KIP-447). Without a Member all are left out.
	Member     string
	Instance   string // "" if it has none
	Generation int32
	// Next is the offset that is to be read next, by partition.
	Next map[model.Partition]model.Offset
}

// SendOffsets makes the offsets of a consumer part of the transaction: they are committed with
// its records, or not at all. So records are read, worked on and written exactly once.
func (p *Producer) SendOffsets(ctx context.Context, o GroupOffsets) error {
	p.mu.Lock()
	err := p.usableLocked()
	id, version, number := p.mu.id, p.mu.txnVersion, p.mu.begun
	some := err == nil && len(o.Next) > 0 // Without offsets Kafka would not begin a transaction, and then not commit it.
	p.mu.txn.told = p.mu.txn.told || some
	p.mu.Unlock()
	if !some {
		return err
	}
	overLocked := func() bool { return !p.mu.txn.open || p.mu.begun != number }
	ask := func(kind cluster.CoordinatorKind, key string, once func(cluster.Broker) error) error {
		return p.coordinated(ctx, kind, key, func(b cluster.Broker) error {
			p.mu.Lock()
			over := overLocked()
			p.mu.Unlock()
			if over { // Another goroutine has ended it. The offsets must not become the next one's.
				return wire.InvalidTxnState
			}
			return once(b)
		})
	}
	if version != txnV2 {
		err = ask(cluster.OfTransaction, p.opts.TransactionalID, func(b cluster.Broker) error { return p.addOffsets(ctx, b, id, o.Group) })
	}
	if err == nil {
		err = ask(cluster.OfGroup, o.Group, func(b cluster.Broker) error { return p.commitOffsets(ctx, b, id, version, &o) })
	}
	if err == nil {
		return nil
	}
	// Whether we are fenced, Abort finds out: the epoch may be one that we ourselves have left.
	err = fmt.Errorf("produce: offsets of group %s: %w", o.Group, err)
	p.mu.Lock()
	if !overLocked() {
		p.spoilLocked(err)
	}
	p.mu.Unlock()
	p.tell()
	return err
}

// addOffsets tells the coordinator that the transaction has offsets of a group.
func (p *Producer) addOffsets(ctx context.Context, b cluster.Broker, id identity, group string) error {
	req := wire.NewAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.GroupID = p.opts.TransactionalID, int64(id.id), id.epoch, group
	resp, err := cluster.Ask[*wire.AddOffsetsToTxnResponse](ctx, b, req)
	if err != nil {
		return err
	}
	return cluster.Refusal(resp.ErrorCode, nil)
}

func (p *Producer) commitOffsets(ctx context.Context, b cluster.Broker, id identity, version txnVersion, o *GroupOffsets) error {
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
	resp, err := cluster.Ask[*wire.TxnOffsetCommitResponse](ctx, b, version.of(req))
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
