package replicas

import (
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Recovery points, DeleteRecords and topic creation run concurrently without a deadlock.
func TestNoDeadlockBetweenPlacementAndRecoveryPoints(t *testing.T) {
	w := newWorld(t, vfs.NewMem())
	w.start()
	w.create("x", 1)
	p := model.Partition{Topic: "x"}
	x, d := w.entry(p), w.disks[0]
	m, err := x.Log().Checkpoint(nil)
	w.ok(err)

	var all sync.WaitGroup
	for _, do := range []func(){
		func() { d.marks.keep(x, m) },
		func() { w.startsOf(x) },
		func() { w.Place(p) },
		func() { w.Cordoned() },
	} {
		all.Go(func() {
			for range 20_000 {
				do()
			}
		})
	}
	all.Wait()
}

// startsOf queues a moved log start offset and collects the pending ones.
func (w *world) startsOf(x *replica) {
	d := x.disk
	d.marks.mu.Lock()
	d.marks.mu.starts[x.ID] = x
	d.marks.mu.Unlock()
	d.startsToKeep(nil)
}
