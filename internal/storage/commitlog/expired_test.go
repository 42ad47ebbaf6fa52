package commitlog

import (
	"math/rand/v2"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// If retention deletes all records, the log continues at its old end offset no matter when the power fails, so no
// offset is assigned twice.
func TestExpiredLogKeepsEndOffsetAfterCrash(t *testing.T) {
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		mem, left := vfs.NewMem(), 1<<30
		var clone *vfs.Mem
		l := mustOpen(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
			if clone == nil && o.Durable() {
				if left--; left == 0 {
					clone = mem.CrashClone(rng)
				}
			}
			if clone != nil {
				return errCrash
			}
			return nil
		}), Options{})
		mustAppend(t, l, makeBatch(4, 100, 1, 0), 0)
		rp, err := l.Checkpoint(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := mem.SyncDir("/"); err != nil {
			t.Fatal(err)
		}
		left = 1 + rng.IntN(12)
		r := Retention{All: true, Limit: 4}
		if l.RollExpired(testNow, r) == nil {
			_, _ = l.Retain(testNow, r) // The crash may interrupt it.
		}
		if clone == nil {
			clone = mem.CrashClone(rng)
		}
		if got := mustOpen(t, clone, Options{RecoveryPoint: rp}); got.End() != 4 {
			t.Fatalf("seed %d: the log is [%d,%d), it ended at 4", seed, got.Start(), got.End())
		}
	}
}
