//go:build integration

package crash

import (
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// A broker with two disks runs under load while every write and flush is recorded. It is then started on the disk
// contents that a power loss at a random moment would leave, and again after a second power loss during that
// startup. Everything acknowledged before the first cut must survive.
func TestAckedRecordsSurvivePowerLoss(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	seed := seeds.One(t)
	r := rand.New(rand.NewPCG(seed, 0))
	const loads = 20 // Cuts per recorded load.
	for left := node.Rounds(t, 4); left > 0 && !t.Failed(); left -= loads {
		t.Run("load", func(t *testing.T) { powerCuts(t, r, min(left, loads)) })
	}
}

func powerCuts(t *testing.T, r *rand.Rand, cuts int) {
	dirs := []string{t.TempDir(), t.TempDir()}
	d := newDisks(len(dirs))
	unmount := d.mount(t, dirs, true)
	t.Cleanup(func() { unmount() }) // This runs after the broker has stopped, and unmounts whichever disks it has then.
	n := node.Start(t, "log.dirs="+strings.Join([]string{filepath.Join(dirs[0], "data"), filepath.Join(dirs[1], "data")}, ","),
		"log.segment.bytes=1048576", "log.index.interval.bytes=512", "log.segment.delete.delay.ms=100",
		"metadata.log.max.record.bytes.between.snapshots=3000", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2")
	begin := d.moment()
	l := newLoad(t, n, d, r)
	l.run(3 * time.Second)
	n.Kill()
	unmount()
	t.Logf("%d writes and flushes", d.moment())
	for i := range cuts {
		at := begin + r.IntN(d.moment()-begin+1)
		first := d.cut(at, r)
		found := first.moment()
		unmount = first.mount(t, dirs, false)
		n.Again()
		ready := first.moment()
		l.check(at)
		n.Kill()
		unmount()

		again := found + r.IntN(ready-found+1)
		unmount = first.cut(again, r).mount(t, dirs, false)
		n.Again()
		l.check(at)
		n.Kill()
		unmount()
		if t.Failed() {
			t.Fatalf("cut %d: at %d of %d, then at %d of %d while it started", i, at-begin, d.moment()-begin, again-found, ready-found)
		}
	}
}
