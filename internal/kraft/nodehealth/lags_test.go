package nodehealth

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
)

func TestLagReportIsBoundedAndUnderstatesNothing(t *testing.T) {
	const limit = election.MaxFailoverLag
	var r LagReport
	for key := range int32(2 * maxNamedPartitions) {
		r.Add(100+key, 2, 300*time.Millisecond)
	}
	r.Add(3, 2, time.Second)
	r.Add(2, 2, limit+time.Millisecond)
	r.Add(1, 2, limit)
	r.Add(4, 3, time.Second)
	entries := r.Entries()
	for key, want := range map[int32]time.Duration{1: limit, 2: time.Second, 3: time.Second, 4: 300 * time.Millisecond, 100: 300 * time.Millisecond} {
		got, named := time.Duration(0), 0
		for _, l := range entries {
			if l.Partitions != nil {
				named += len(l.Partitions.Keys)
			}
			if l.FollowerID == 2 && AppliesTo(l, key) {
				got = max(got, millis(l.LagMs))
			}
		}
		if got != want || named > maxNamedPartitions {
			t.Errorf("partition %d lags by %v, want %v; %d are named", key, got, want, named)
		}
	}
}
