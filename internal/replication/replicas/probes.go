package replicas

import (
	"context"
	"sync"
)

// Step is a liveness probe of a lock or loop that the node's work depends on.
type Step struct {
	Name string
	// Disk means that the step may wait for the disk. Other steps should take almost no time.
	Disk bool
	// Pass returns when the probe succeeds or ctx ends. It ignores ctx while waiting for a lock.
	Pass func(ctx context.Context)
}

// Steps returns probes for the locks that are never held during disk I/O, and for each disk's loops.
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

// Beat returns the probe for a loop that offers a value on beat whenever it waits for work.
func Beat(loop string, beat <-chan struct{}) Step {
	return Step{Name: "loop: " + loop, Disk: true, Pass: func(ctx context.Context) {
		select {
		case <-beat:
		case <-ctx.Done():
		}
	}}
}
