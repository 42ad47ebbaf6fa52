package fetcher

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// checkTombstones checks that a follower has not missed tombstones that the leader has removed. It
// reports false if the batches of the response must not be appended.
func (f *fetcher) checkTombstones(x *partitionState, p *wire.FetchResponsePartitionData) (ok bool, err error) {
	if len(p.Records) == 0 {
		return true, nil
	}
	emptied, err := x.CheckLeaderTombstones(x.position, model.Offset(p.RemovedEndOffset), model.Offset(p.LogStartOffset))
	if emptied && err == nil {
		f.manager.replicas.ReplicaDiscarded()
		f.manager.opts.Log.Warn("replica missed tombstones or transaction markers that compaction has removed, replicating the partition from its start",
			"topic", x.ID.Topic, "partition", x.ID.Index, "logEndOffset", x.position.End, "removedBelow", p.RemovedEndOffset)
	}
	return !emptied && err == nil, err
}

// reportCorruption asks the source broker to verify its log if a fetch response was corrupt. It does so by sending a
// repair fetch for the same range.
func (f *fetcher) reportCorruption(x *partitionState, err error) {
	if !errors.Is(err, record.ErrCorrupt) && !errors.Is(err, record.ErrMagic) {
		return
	}
	m, peer, id, from := f.manager, f.peer, x.id, x.position.End
	if x.failures == 0 {
		m.opts.Log.Warn("fetched corrupt records, asking the source to verify its log", "topic", x.ID.Topic, "partition", x.ID.Index,
			"offset", from, "peer", peer, "err", err)
	}
	m.opts.Go(func(ctx context.Context) {
		// A failure does no harm: the fetcher retries and repeats this request until it gets intact records.
		m.replicas.RequestVerification(ctx, peer, id.topic, id.index, from)
	})
}
