package replicas

import (
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// Startup with very many partitions should not wait for logs that are unchanged since their last recovery point.
// Those logs are deferred: each is opened, with the usual checks, on first use. The remainder are opened right
// after startup.

// late is a log whose opening was deferred at startup.
type late struct {
	disk  *disk
	topic *metadata.Topic // As of startup; the topic may have been deleted since.
	log   datadir.LogDir
	// opened is closed when the partition is in the table. It is nil until opening begins.
	opened chan struct{}
}

// postpone defers opening a log that needs no recovery. Replicated partitions are never deferred, because other
// brokers wait for them.
func (d *disk) postpone(t *metadata.Topic, l datadir.LogDir) bool {
	if l.Kind != datadir.Live || t == nil || !d.recovery.Known {
		return false
	}
	p := t.Partitions[l.Partition.Index]
	if len(p.Replicas) > 1 || !d.wasMade(p.Created) || d.owner.believed(p) != d.id() {
		return false
	}
	if !d.recovery.Marks[l.Partition].IsEnd(d.dir.FS(), d.dir.LogPath(l.Name)) {
		return false
	}
	r := d.owner
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.parts[l.Partition] != nil || r.mu.late[l.Partition] != nil {
		return false // In two data directories.
	}
	r.mu.late[l.Partition] = &late{disk: d, topic: t, log: l}
	d.placed.Add(1)
	return true
}

// openLate opens a deferred log, or waits for the goroutine that is opening it.
func (r *Replicas) openLate(p model.Partition) {
	r.mu.Lock()
	l := r.mu.late[p]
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
	l.disk.openLate(l)
	r.mu.Lock()
	delete(r.mu.late, p)
	r.mu.Unlock()
	close(l.opened)
}

func (d *disk) openLate(l *late) {
	r, p := d.owner, l.log.Partition
	d.placed.Add(-1) // It is counted again once it is open.
	if err := d.hasFailed(); err != nil {
		r.put(p, &replica{id: l.topic.ID, disk: d, err: fmt.Errorf("%w: %w", partition.ErrOffline, err)})
		return
	}
	d.loadOne(r.image.Load(), l.topic, l.log)
	x := r.opened(p)
	switch {
	case x == nil: // The directory belonged to another topic and was renamed.
		r.opts.Log.Error("partition offline: its directory is missing", "topic", p.Topic, "partition", p.Index)
		r.put(p, &replica{id: l.topic.ID, err: ErrMissing})
	case x.err == nil:
		d.failUnlessShort("recover", d.syncRecovered([]*replica{x}))
		if err := d.hasFailed(); err != nil { // The disk may have failed before the partition was in the table.
			x.Fail(err)
		}
	}
}

// openRest opens all deferred logs.
func (r *Replicas) openRest() {
	began, n := r.opts.Now(), 0
	for rest := r.rest(); len(rest) > 0; rest = r.rest() {
		sideBySide(max(r.config.Load().RecoveryThreads, 1)*len(r.disks), len(rest), func(i int) { r.openLate(rest[i]) })
		n += len(rest)
	}
	if n > 0 {
		r.opts.Log.Debug("opened the logs that were deferred at startup", "logs", n, "took", r.opts.Now().Sub(began))
	}
}

// rest returns the deferred partitions that are not open yet.
func (r *Replicas) rest() []model.Partition {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Keys(r.mu.late))
}
