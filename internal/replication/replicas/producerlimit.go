package replicas

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

const (
	// producerLimitPause is the minimum interval between two counts of all partitions' producers.
	producerLimitPause = 100 * time.Millisecond
	// producerWarnInterval is the minimum interval between warnings about evicted producers.
	producerWarnInterval = time.Minute
)

// limitProducers enforces producer.state.memory.max.bytes until ctx ends.
func (r *Replicas) limitProducers(ctx context.Context) {
	for warned := (time.Time{}); ; backoff.Sleep(ctx, producerLimitPause) {
		select {
		case <-ctx.Done():
			return
		case <-r.producers.Exceeded():
		}
		var all []*partition.Partition
		for _, x := range r.opened() {
			all = append(all, x.Partition)
		}
		if evicted, largest := r.producers.Enforce(all); evicted > 0 && time.Since(warned) >= producerWarnInterval {
			warned = time.Now()
			r.opts.Log.Warn("producer state has reached producer.state.memory.max.bytes, expiring the longest-idle producer ids early; "+
				"have clients reuse their producers, or raise the limit; showing the partition with the most",
				"topic", largest.ID.Topic, "partition", largest.ID.Index, "expired", evicted, "limit", r.config.Load().ProducerStateBytes)
		}
	}
}
