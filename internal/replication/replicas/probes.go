package replicas

import (
	"context"
	"sync"
)

// Probe is a liveness probe of a lock or loop that the node's work depends on.
type Probe struct {
	Name string
	// Disk means that the step may wait for the disk. Other steps should take almost no time.
	Disk bool
	// Run returns when the probe succeeds or ctx ends. It ignores ctx while waiting for a lock.
	Run func(ctx context.Context)
}

// Probes returns probes for the locks that are never held during disk I/O, and for each disk's loops.
func (r *Replicas) Probes() []Probe {
	steps := []Probe{
		lockProbe("partitions", &r.mu),
		lockProbe("moves", &r.moves),
		lockProbe("cleaner", r.cleaner.Liveness()),
	}
	for _, d := range r.disks {
		dir := d.dir.Path()
		appends, flusher := d.io.Liveness()
		steps = append(steps,
			lockProbe("marks of "+dir, d.recoveryPoints.Liveness()), lockProbe("retention of "+dir, d.retention.Liveness()), lockProbe("appends of "+dir, appends),
			LoopProbe("keeper of "+dir, d.heartbeat), LoopProbe("flusher of "+dir, flusher))
	}
	return steps
}

func lockProbe(of string, l sync.Locker) Probe {
	return Probe{Name: "lock: " + of, Run: func(context.Context) {
		l.Lock()
		//lint:ignore SA2001 To get through is all.
		l.Unlock()
	}}
}

// LoopProbe returns the probe for a loop that sends on beat whenever it is idle.
func LoopProbe(loop string, beat <-chan struct{}) Probe {
	return Probe{Name: "loop: " + loop, Disk: true, Run: func(ctx context.Context) {
		select {
		case <-beat:
		case <-ctx.Done():
		}
	}}
}
