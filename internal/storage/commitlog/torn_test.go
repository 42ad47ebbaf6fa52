package commitlog

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Startup truncates a torn tail at the recovery point and is killed before syncing. The next startup finds nothing
// to recover, and rolls a new segment. A power failure must not bring the tail back, because recovery would then
// drop everything after it.
func TestTornTailStaysTruncated(t *testing.T) {
	ok := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	mem := durableDir(t)
	l := mustOpen(t, mem, Options{})
	mustAppend(t, l, makeBatch(1, 100, 1, 1), 0)
	rp, err := l.Checkpoint(nil)
	ok(err, l.Close())
	f, err := mem.OpenWrite(l.path(0, logSuffix))
	ok(err)
	_, err = f.WriteAt(makeBatch(1, 100, 2, 1)[:80], rp.Position)
	ok(err, f.Sync(), f.Close())
	killed := errors.New("killed")
	if _, err := Open(vfs.NewFaulty(mem, vfs.FailAt(vfs.OpSync, "*.log", 1, killed)), "/d", Options{RecoveryPoint: rp}); !errors.Is(err, killed) {
		t.Fatal(err)
	}

	l = mustOpen(t, mem, Options{RecoveryPoint: rp})
	ok(l.Roll())
	mustAppend(t, l, makeBatch(1, 100, 3, 1), 1)
	ok(l.Sync())
	if end := mustOpen(t, mem.CrashClone(rand.New(loseAllUnsynced{})), Options{RecoveryPoint: rp}).End(); end != 2 {
		t.Errorf("ends at %d", end)
	}
}
