package replicas

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// The kernel reports a write error only once, so the sync that follows it must not acknowledge the records.
func TestFailedPacedWriteIsNotAcknowledged(t *testing.T) {
	w := newJournalFixture(t)
	w.write()
	failed := false
	w.fault = func(o vfs.Op) error {
		if o.Kind != vfs.OpWriteOut || failed {
			return nil
		}
		failed = true
		return vfs.ErrWriteback
	}
	x := w.mustPartition("x", 0)
	w.mustAppend("x", 0, 900<<10, 1)
	if w.flush(); x.Err() == nil || x.Log().SyncedEnd() != 1 {
		t.Errorf("synced up to %d, error %v", x.Log().SyncedEnd(), x.Err())
	}
}

func TestDirectoriesOnOneDeviceShareAScheduler(t *testing.T) {
	w := newFixture(t, vfs.OS{})
	w.paths = []string{t.TempDir(), t.TempDir()}
	w.start()
	if disks := w.DiskIO(); len(disks) != 1 {
		t.Errorf("%d schedulers", len(disks))
	}
}
