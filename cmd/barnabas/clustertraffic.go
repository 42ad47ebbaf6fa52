package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
)

// weigh finds out how much was written to each partition in the last while: its bytes, by the share of
// its offsets that is so young. Any broker can tell that at once. With an error, some count as quiet.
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
