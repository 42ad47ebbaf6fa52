package disk

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// pacedLane syncs the large appends of one class in their segments, as the disk's scheduler admits them. It has its own
// goroutines, so that the flusher goes on with the small appends meanwhile.
type pacedLane struct {
	flusher *flusher
	class   iosched.Class
	wake    wake.Signal
	// queue is guarded by the flusher's lock. Its syncs are never finished: the lane begins new ones.
	queue []pendingSync
}

// run syncs what is queued until ctx ends.
func (l *pacedLane) run(ctx context.Context) {
	for l.wake.Wait(ctx) {
		l.flush()
	}
}

// add takes a partition over from the flusher, until it is synced.
func (l *pacedLane) add(x pendingSync) {
	f := l.flusher
	f.mu.Lock()
	l.queue, f.mu.paced[x.partition] = append(l.queue, x), true
	f.mu.Unlock()
	l.wake.Wake()
}

// flush syncs one group.
func (l *pacedLane) flush() {
	f, d := l.flusher, l.flusher.disk
	f.mu.Lock()
	group := l.queue
	l.queue = nil
	f.mu.Unlock()
	if len(group) == 0 {
		return
	}
	defer l.handBack(group)
	began, pacer := d.now(), d.device.NewPacer(l.class)
	begun := make([]*commitlog.PendingSync, len(group))
	for i := range group {
		begun[i] = &group[i].syncing.PendingSync
	}
	commitlog.WriteOutUntilQuiet(begun, pacer)
	pacer.Pause()
	// The syncs begin again, so that they cover everything that has been appended by now.
	partitions, earlierBytes := make([]Partition, len(group)), make(map[Partition]int64, len(group))
	f.mu.Lock()
	for i, x := range group {
		partitions[i], earlierBytes[x.partition], f.mu.paced[x.partition] = x.partition, x.syncing.NewBytes, false
	}
	f.mu.Unlock()
	syncs := f.beginSyncs(partitions, nil)
	finishSyncs(syncs, func(s []*commitlog.PendingSync) []error { return commitlog.FlushAll(s, pacer) })
	now := d.now()
	for _, x := range syncs {
		if described, isHere := d.owner.Describe(x.partition); isHere && earlierBytes[x.partition]+x.syncing.NewBytes >= iosched.BulkAppend {
			described.State.lastBulk.Store(now.UnixNano())
		}
	}
	d.synced(now.Sub(began), newBytesOf(group)+newBytesOf(syncs), len(syncs))
}

// handBack returns partitions to the flusher, and queues those that have become dirty again.
func (l *pacedLane) handBack(group []pendingSync) {
	f := l.flusher
	f.mu.Lock()
	for _, x := range group {
		if f.mu.paced[x.partition] {
			f.addLocked(x.partition)
			f.wake.Wake()
		}
		delete(f.mu.paced, x.partition)
	}
	f.mu.Unlock()
	f.notifyWaiters()
}
