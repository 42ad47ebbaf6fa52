package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
)

// weigh estimates the recent write traffic of each partition as its size times the fraction of its offsets written
// in that period. Any broker can report this immediately. On error, some partitions count as idle.
func (l *layout) weigh(ctx context.Context, a *admin.Client, last time.Duration) error {
	used := map[string]bool{}
	for _, p := range l.parts {
		if p.Bytes > 0 {
			used[p.Topic] = true
		}
	}
	if last <= 0 || len(used) == 0 {
		return nil
	}
	topics := slices.Sorted(maps.Keys(used))
	starts, errStarts := a.Starts(ctx, topics...)
	young, errYoung := a.OffsetsSince(ctx, time.Now().Add(-last), topics...)
	ends, errEnds := a.Ends(ctx, topics...)
	for i := range l.parts {
		p := &l.parts[i]
		start, hasStart := starts[p.Partition]
		from, hasYoung := young[p.Partition]
		if end := ends[p.Partition]; hasStart && hasYoung && start <= from && from < end {
			p.Traffic = int64(float64(p.Bytes) * float64(end-from) / float64(end-start) / last.Seconds())
		}
	}
	return cmp.Or(errStarts, errYoung, errEnds)
}
