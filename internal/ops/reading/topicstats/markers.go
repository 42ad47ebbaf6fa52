package topicstats

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/model"
)

// ReadMarkers reports for each partition whether a transaction has ended in it. It leaves out a partition whose leader does not respond
// or denies the request, which needs Read on the topic.
//
// Only reading a whole log could tell for certain. A leader forgets a producer that has been idle for producer.id.expiration.ms, so older
// markers go unnoticed.
func ReadMarkers(ctx context.Context, a *admin.Client, partitions []model.Partition) map[model.Partition]bool {
	producers, err := a.Once().Producers(ctx, partitions...)
	failures, err := adminerr.Split(err)
	if err != nil {
		return nil
	}

	// A producer has no coordinator epoch before its first marker.
	hasMarker := func(p admin.ActiveProducer) bool { return p.CoordinatorEpoch >= 0 }
	found := map[model.Partition]bool{}
	for _, p := range partitions {
		if failures[p.String()] == nil {
			found[p] = slices.ContainsFunc(producers[p], hasMarker)
		}
	}
	return found
}
