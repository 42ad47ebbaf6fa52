package commitlog

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// A recovery point that is in progress during a truncation keeps nothing of the truncated records.
func TestPendingRecoveryPointExcludesTruncatedRecords(t *testing.T) {
	for _, together := range []bool{false, true} {
		mem := vfs.NewMem()
		l := mustOpen(t, mem, Options{})
		for range 10 {
			mustAppend(t, l, makeBatch(3, 10, 1, 1), 7)
		}
		n := l.End()
		m, err := l.BeginRecoveryPoint(frozen("producers of records that are cut"))
		if err != nil {
			t.Fatal(err)
		}
		if together {
			_, _ = FinishAll([]*PendingRecoveryPoint{m}, &device.Pacer{}, func() error {
				if l.End() == n {
					if err := l.Truncate(9, ReasonElection); err != nil {
						t.Fatal(err)
					}
				}
				return mem.SyncFS("/")
			})
		} else {
			if err := l.Truncate(9, ReasonElection); err != nil {
				t.Fatal(err)
			}
			if _, err := m.Finish(); err != nil {
				t.Log(err)
			}
		}
		for range 20 {
			mustAppend(t, l, makeBatch(3, 10, 1, 1), 8)
		}
		_, _, ok, err := l.LatestSnapshot(l.End() - 3)
		if ok || err != nil {
			t.Errorf("together %v: the snapshot of the truncated records was used", together)
		}
	}
}
