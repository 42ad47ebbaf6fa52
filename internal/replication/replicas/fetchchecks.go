package replicas

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// checkTombstones checks that a follower has not missed tombstones that the leader has removed. It
// reports false if the batches of the response must not be appended.
func (c *fetcher) checkTombstones(x *partitionState, p *wire.FetchResponsePartitionData) (ok bool, err error) {
	if len(p.Records) == 0 {
		return true, nil
	}
	emptied, err := x.CheckLeaderTombstones(x.position, model.Offset(p.RemovedEndOffset), model.Offset(p.LogStartOffset))
	if emptied && err == nil {
		c.owner.scrubber.stats.Rebuilt.Add(1)
		c.owner.opts.Log.Warn("replica missed tombstones or transaction markers that compaction has removed, replicating the partition from its start",
			"topic", x.ID.Topic, "partition", x.ID.Index, "logEndOffset", x.position.End, "removedBelow", p.RemovedEndOffset)
	}
	return !emptied && err == nil, err
}

// reportCorruption has the source of a fetch verify its log if the response was corrupt. A repair
// fetch for the same range does that.
func (c *fetcher) reportCorruption(x *partitionState, err error) {
	if !errors.Is(err, record.ErrCorrupt) && !errors.Is(err, record.ErrMagic) {
		return
	}
	r, peer, id, from := c.owner, c.peer, x.id, x.position.End
	if x.failures == 0 {
		r.opts.Log.Warn("fetched corrupt records, asking the source to verify its log", "topic", x.ID.Topic, "partition", x.ID.Index,
			"offset", from, "peer", peer, "err", err)
	}
	r.tasks.start(func(ctx context.Context) {
		// The fetcher retries, and asks again, until it gets intact records.
		_, _ = r.fetchForRepair(ctx, peer, id, from, int32(r.config.Load().Cluster.Fetch.MaxBytes))
	})
}
