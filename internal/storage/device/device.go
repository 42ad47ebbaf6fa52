// Package device shares one disk among goroutines. It drives the disk's [iosched.Queue], makes readers and writers wait for their
// turns, and keeps track of what they load into the page cache. It knows nothing of logs, and has no timer.
package device

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// Options configure a Device.
type Options struct {
	// ColdBytes is how much of what is read from the disk stays in the page cache. The kernel would otherwise make room for a
	// long replay by evicting the tails that live consumers need.
	ColdBytes int64
	// WritebackTarget is [iosched.Policy.WritebackTarget].
	WritebackTarget time.Duration
	// Start runs a task in a new goroutine, and must not block.
	Start func(task func(context.Context))
	Now   func() time.Time
}

// Device is what the logs on one file system share. It is safe for concurrent use.
type Device struct {
	// KeptBuffers counts the reads whose bytes are held in memory.
	KeptBuffers atomic.Int32

	opts  Options
	loads loads
	// unawaitedWork is a semaphore with one slot.
	unawaitedWork chan struct{}
	// unsyncedAt is the time of the last NoteUnsynced in Unix milliseconds.
	unsyncedAt atomic.Int64
	mu         struct {
		lockorder.Mutex[lockorder.DiskQueue]
		iosched.Queue
		// waiting holds the pacer of each queued request.
		waiting map[*iosched.Request]*Pacer
		stats   Stats
	}
}

// Stats are the totals of each class.
type Stats [iosched.Classes]struct {
	Bytes int64
	// Wait is the time that requests have spent in the queue. For Live, it is the time that the disk took.
	Wait time.Duration
}

// New returns an idle Device.
func New(o Options) *Device {
	d := &Device{opts: o, unawaitedWork: make(chan struct{}, 1)}
	d.mu.waiting, d.mu.WritebackTarget, d.loads.extentsByPath = map[*iosched.Request]*Pacer{}, o.WritebackTarget, map[string]int{}
	return d
}

// Update calls do with the policy at the current time, and then admits what fits in the window.
func (d *Device) Update(do func(*iosched.Policy)) {
	now := d.opts.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.Advance(now, time.UnixMilli(d.unsyncedAt.Load()))
	do(&d.mu.Policy)
	for r := d.mu.Admit(); r != nil; r = d.mu.Admit() {
		p := d.mu.waiting[r]
		delete(d.mu.waiting, r)
		d.mu.stats[r.Class].Wait += max(now.Sub(p.since), 0)
		p.admitted <- struct{}{}
	}
}

// Policy returns a copy of the policy at the current time. If d is nil, it is that of an idle disk.
func (d *Device) Policy() (current iosched.Policy) {
	if d != nil {
		d.Update(func(p *iosched.Policy) { current = *p })
	}
	return current
}

// ObserveLive reports a live write that has just completed.
func (d *Device) ObserveLive(bytes int64, took time.Duration) {
	d.Update(func(p *iosched.Policy) {
		d.mu.stats[iosched.Live].Bytes += bytes
		d.mu.stats[iosched.Live].Wait += max(took, 0)
		p.ObserveLive(bytes, took)
	})
}

// NoteUnsynced reports an append that a producer waits for, but that is acknowledged without a sync. It takes no lock.
func (d *Device) NoteUnsynced() {
	if now := d.opts.Now().UnixMilli(); d.unsyncedAt.Load() != now {
		d.unsyncedAt.Store(now)
	}
}

// Stats returns the totals since the Device was created.
func (d *Device) Stats() Stats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.stats
}
