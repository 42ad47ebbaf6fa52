package replicas

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// One request may make 10,000 partitions. Each is placed without a look at the others:
// that took 11 s for all, and takes a millisecond.
func TestPlaceMany(t *testing.T) {
	w := newWorld(t, vfs.NewMem())
	w.start()
	began := time.Now()
	for i := range int32(10_000) {
		w.Place(model.Partition{Topic: "x", Index: i})
	}
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("it took %v", took)
	}
	w.forgetPlans()
}

// The checkpoint of what is committed does not look at partitions that rest.
func TestCheckpointOfMany(t *testing.T) {
	allocations := func(partitions int) float64 {
		w := newWorld(t, vfs.NewMem())
		w.start()
		w.create("x", partitions)
		w.ok(w.disks[0].checkpoints.writeCommitted())
		return testing.AllocsPerRun(10, func() { w.ok(w.disks[0].checkpoints.writeCommitted()) })
	}
	if few, many := allocations(10), allocations(1000); many > few {
		t.Errorf("%.0f allocations with 10 partitions, %.0f with 1000", few, many)
	}
}
