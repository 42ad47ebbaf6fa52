package replicas

import (
	"context"
	"sync"
)

// Step is a place that the node's own work has to get through.
type Step struct {
	Name string
	// Disk says that work may wait for the disk here: else it takes next to no time.
	Disk bool
	// Pass returns when it was got through, or ctx has ended. It does not wait for ctx
	// where it waits for a lock.
	Pass func(ctx context.Context)
}

// Steps are the locks that are never held while the disk works, and the loops of
// the disks.
func (r *Replicas) Steps() []Step {
	steps := []Step{
		lockStep("partitions", &r.mu),
		lockStep("moves", &r.moves),
		lockStep("cleaner", &r.cleaner.mu),
	}
	for _, d := range r.disks {
		dir := d.dir.Path()
		steps = append(steps,
			lockStep("marks of "+dir, &d.marks.mu), lockStep("retention of "+dir, &d.retention.mu), lockStep("appends of "+dir, &d.flusher.mu),
			Beat("keeper of "+dir, d.beat), Beat("flusher of "+dir, d.flusher.beat))
	}
	return steps
}

func lockStep(of string, l sync.Locker) Step {
	return Step{Name: "lock: " + of, Pass: func(context.Context) {
		l.Lock()
		//lint:ignore SA2001 To get through is all.
		l.Unlock()
	}}
}

// Beat is the step of a loop that offers a beat whenever it waits for work.
func Beat(loop string, beat <-chan struct{}) Step {
	return Step{Name: "loop: " + loop, Disk: true, Pass: func(ctx context.Context) {
		select {
		case <-beat:
		case <-ctx.Done():
		}
	}}
}
