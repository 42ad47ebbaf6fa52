package replicas

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

// flusher makes one disk's appends durable by group commit. It takes all dirty partitions, syncs them and releases
// their waiters while the next group forms. There is no timer: the disk's own latency is the batch window.
type flusher struct {
	disk *disk
	mu   struct {
		lockorder.Mutex[lockorder.Dirty]
		dirty   []*partition.Partition
		awaited chan struct{} // See nextFlush; nil if there are no waiters.
	}
	wake      chan struct{}
	heartbeat chan struct{} // The loop sends on this channel while it is idle; see LoopProbe.
	// Reused for the next group.
	group              []*partition.Partition
	syncs, unjournaled []pendingSync
}

type pendingSync struct {
	partition *partition.Partition
	syncing   partition.Syncing
}

func newFlusher(d *disk) *flusher {
	return &flusher{disk: d, wake: make(chan struct{}, 1), heartbeat: make(chan struct{})}
}

// add queues a dirty partition. Each partition is added once per group, so the queue is bounded by the number of
// partitions.
func (f *flusher) add(p *partition.Partition) {
	f.mu.Lock()
	f.mu.dirty = append(f.mu.dirty, p)
	f.mu.Unlock()
	f.signal()
}

// nextFlush returns a channel that is closed when the group in progress, or else the next one, has been synced or has
// failed. The group in progress may not include the caller's appends, in which case the caller waits again.
func (f *flusher) nextFlush() <-chan struct{} {
	f.mu.Lock()
	if f.mu.awaited == nil {
		f.mu.awaited = make(chan struct{})
	}
	awaited := f.mu.awaited
	f.mu.Unlock()
	f.signal() // The flusher may be idle.
	return awaited
}

func (f *flusher) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// run flushes until ctx ends, and then flushes once more.
func (f *flusher) run(ctx context.Context) {
	for {
		select {
		case f.heartbeat <- struct{}{}:
		case <-f.wake:
			f.flush()
		case <-ctx.Done():
			f.flush()
			return
		}
	}
}

// flush syncs one group.
func (f *flusher) flush() {
	f.mu.Lock()
	f.group, f.mu.dirty = f.mu.dirty, f.group[:0]
	f.mu.Unlock()
	defer f.notifyWaiters()
	if len(f.group) == 0 {
		return
	}
	if f.disk.failure() != nil {
		clear(f.group)
		return
	}
	f.syncs = f.syncs[:0]
	newBytes := int64(0)
	for _, p := range f.group {
		s, err := p.BeginSyncOn(f.disk)
		switch {
		case errors.Is(err, commitlog.ErrClosed), errors.Is(err, partition.ErrMoved):
			continue // The partition was deleted, or moved to another disk.
		case err != nil:
			p.Fail(err)
			continue
		}
		newBytes += s.NewBytes
		f.syncs = append(f.syncs, pendingSync{p, s})
	}
	clear(f.group)
	began := f.disk.owner.opts.Now()
	f.unjournaled = f.disk.journal.sync(f.syncs, f.unjournaled[:0])
	f.syncFiles(f.unjournaled)
	f.disk.owner.stats.recordFlush(f.disk.owner.opts.Now().Sub(began), newBytes, len(f.syncs))
	clear(f.syncs)
	clear(f.unjournaled)
	f.disk.recoveryPoints.addSyncedBytes(newBytes)
}

func (f *flusher) notifyWaiters() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.awaited != nil {
		close(f.mu.awaited)
		f.mu.awaited = nil
	}
}

// syncFiles syncs logs in their own files.
func (f *flusher) syncFiles(some []pendingSync) {
	if len(some) == 0 {
		return
	}
	syncs := make([]*commitlog.PendingSync, len(some))
	for i := range some {
		syncs[i] = &some[i].syncing.PendingSync
	}
	for i, err := range f.disk.flushAtOnce(syncs) {
		some[i].partition.FinishSync(some[i].syncing, err)
	}
}

// syncFSLogs is the number of logs from which flushAtOnce syncs the whole file system. That also writes everything that
// waits for the writeback or has durability=os, so it pays only if the syncs of single files would take long.
const syncFSLogs = 128

// flushAtOnce makes logs durable as fast as it can, and returns an error or nil for each.
func (d *disk) flushAtOnce(syncs []*commitlog.PendingSync) []error {
	switch {
	case len(syncs) == 1:
		return []error{syncs[0].Flush()}
	case len(syncs) >= syncFSLogs && d.dir.HasSyncFS():
		return slices.Repeat([]error{d.syncFS()}, len(syncs))
	}
	return commitlog.FlushAll(syncs, &commitlog.Pacer{Window: func() int64 { return math.MaxInt64 }})
}

// syncFS syncs the whole file system. It handles an error at once, because later syncs of single files may not report it
// again, and the writeback would then recycle journal files that are still needed.
func (d *disk) syncFS() error {
	err := d.dir.SyncFS()
	d.checkDiskError(err)
	return err
}
