// Package machine crashes a simulated machine that has an in-memory disk. The seeded simulation and the clusters of application
// tests share it. It does not know what runs on the machine, or how its network works.
package machine

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Failure is a way to crash.
type Failure int

const (
	// PowerFailure loses some of the data that was not synced, and leaves the machine silent.
	PowerFailure Failure = iota
	// Kill ends the process: all data survives, and connections are refused.
	Kill
)

// Run is the time from the start of a process to its crash. A crashed process keeps running until its owner stops it, but has
// no effect: it is off the network, and writes to a disk that is never read again.
type Run struct {
	disk       *vfs.Mem
	disconnect func(Failure)
	ended      chan struct{} // Closed when mu.next is set.

	mu struct {
		sync.Mutex
		rng  *rand.Rand
		left int // Durable operations until the crash; 0 means none is scheduled.
		how  Failure
		next *vfs.Mem
	}
}

// Start begins a run. Once disconnect has returned, nothing that the process sends may arrive. The seed chooses what a power
// failure loses.
func Start(disk *vfs.Mem, seed uint64, disconnect func(Failure)) *Run {
	r := &Run{disk: disk, disconnect: disconnect, ended: make(chan struct{})}
	r.mu.rng = rand.New(rand.NewPCG(seed, 10))
	return r
}

// FS returns the file system of the process. fault, if not nil, sees each operation first, and may delay or fail it.
func (r *Run) FS(fault func(vfs.Op) error) vfs.FS {
	return vfs.NewFaulty(datedDisk{r.disk}, func(op vfs.Op) error {
		if op.Durable() {
			r.countOperation()
		}
		if fault == nil {
			return nil
		}
		return fault(op)
	})
}

// Disk returns the machine's disk. Once the run has crashed, that is no longer the one that the process writes to.
func (r *Run) Disk() (disk *vfs.Mem, crashed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.next != nil {
		return r.mu.next, true
	}
	return r.disk, false
}

// maxCrashDelay bounds the wait for the operations of an idle process.
const maxCrashDelay = 5 * time.Second

// Crash ends the run after the given number of durable operations, which may be 0. It returns the disk for the next run.
func (r *Run) Crash(how Failure, operations int) *vfs.Mem {
	r.mu.Lock()
	r.mu.how, r.mu.left = how, operations
	r.mu.Unlock()
	if operations > 0 {
		select {
		case <-r.ended:
		case <-time.After(maxCrashDelay):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endLocked()
	return r.mu.next
}

func (r *Run) countOperation() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.left > 0 {
		if r.mu.left--; r.mu.left == 0 {
			r.endLocked()
		}
	}
}

// endLocked cuts the network before it clones the disk. In the other order, the process could acknowledge records that the
// clone lacks.
func (r *Run) endLocked() {
	if r.mu.next != nil {
		return
	}
	r.disconnect(r.mu.how)
	if r.mu.how == Kill {
		r.mu.next = r.disk.KillClone()
	} else {
		r.mu.next = r.disk.CrashClone(r.mu.rng)
	}
	close(r.ended)
}

// datedDisk gives new files the current time, as a real file system does. Retention uses that time for a segment without
// records, so the placeholder for a lost segment would otherwise date from 1970 and expire before its repair.
type datedDisk struct{ *vfs.Mem }

func (d datedDisk) Create(name string) (vfs.File, error) {
	f, err := d.Mem.Create(name)
	if err == nil {
		_ = d.SetModTime(name, time.Now().UnixMilli()) // The file may have been removed meanwhile.
	}
	return f, err
}
