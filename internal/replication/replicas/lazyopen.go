package replicas

import (
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// Startup with very many partitions should not wait for logs that are unchanged since their last recovery point.
// Those logs are deferred: each is opened, with the usual checks, on first use. The remainder are opened right
// after startup.

// deferredLog is a log whose opening was deferred at startup.
type deferredLog struct {
	disk  *logDir
	topic *metadata.Topic // As of startup; the topic may have been deleted since.
	log   datadir.LogDir
	// opened is closed when the partition is in the table. It is nil until opening begins.
	opened chan struct{}
}

// deferOpen defers opening a log that needs no recovery. Replicated partitions are never deferred, because other
// brokers wait for them.
func (d *logDir) deferOpen(t *metadata.Topic, l datadir.LogDir) bool {
	if l.Kind != datadir.Live || t == nil || !d.recovery.HasPoints {
		return false
	}
	p := t.Partitions[l.Partition.Index]
	if len(p.Replicas) > 1 || !d.shouldExist(p.Created) || d.owner.assignedDir(p) != d.id() {
		return false
	}
	point := d.recovery.Points[l.Partition]
	if d.journalRestore.HasEntriesFrom(l.Partition, t.ID, point.Offset) || !point.IsAtLogEnd(d.dir.FS(), d.dir.LogPath(l.Name)) {
		return false
	}
	r := d.owner
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.parts[l.Partition] != nil || r.mu.deferred[l.Partition] != nil {
		return false // Another data directory has this partition too.
	}
	r.mu.deferred[l.Partition] = &deferredLog{disk: d, topic: t, log: l}
	d.partitionCount.Add(1)
	return true
}

// openDeferred opens a deferred log, or waits for the goroutine that is opening it.
func (r *Replicas) openDeferred(p model.Partition) {
	r.mu.Lock()
	l := r.mu.deferred[p]
	if l == nil {
		r.mu.Unlock()
		return
	}
	if opened := l.opened; opened != nil {
		r.mu.Unlock()
		<-opened
		return
	}
	l.opened = make(chan struct{})
	r.mu.Unlock()
	l.disk.openDeferred(l)
	r.mu.Lock()
	delete(r.mu.deferred, p)
	r.mu.Unlock()
	close(l.opened)
}

func (d *logDir) openDeferred(l *deferredLog) {
	r, p := d.owner, l.log.Partition
	d.partitionCount.Add(-1) // The partition is counted again once it is open.
	if err := d.failure(); err != nil {
		r.put(p, &replica{id: l.topic.ID, disk: d, err: fmt.Errorf("%w: %w", partition.ErrOffline, err)})
		return
	}
	d.loadOne(r.image.Load(), l.topic, l.log)
	x := r.lookupOpen(p)
	switch {
	case x == nil: // The directory belonged to another topic and was renamed.
		r.markMissing(p, l.topic.ID)
	case x.err == nil:
		d.FailUnlessTransient("recover", d.syncRecovered([]*replica{x}))
		if err := d.failure(); err != nil { // The disk may have failed before the partition was in the table.
			x.Fail(err)
		}
	}
}

// openAllDeferred opens all deferred logs.
func (r *Replicas) openAllDeferred() {
	began, n := r.opts.Now(), 0
	for rest := r.deferredPartitions(); len(rest) > 0; rest = r.deferredPartitions() {
		parallel.For(max(r.config.Load().RecoveryThreads, 1)*len(r.disks), len(rest), func(i int) { r.openDeferred(rest[i]) })
		n += len(rest)
	}
	if n > 0 {
		r.opts.Log.Debug("opened the logs that were deferred at startup", "logs", n, "took", r.opts.Now().Sub(began))
	}
}

// deferredPartitions returns the deferred partitions that are not open yet.
func (r *Replicas) deferredPartitions() []model.Partition {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Keys(r.mu.deferred))
}
