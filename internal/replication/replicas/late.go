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

// A node with very many partitions should not be late because of those that nobody has
// touched since their last mark. A start leaves them as they are; each is opened, and
// checked as any other, before the first who asks for it gets it. Right after the start
// the rest is opened, too.

// late is a log that a start has left for later.
type late struct {
	disk  *disk
	topic *metadata.Topic // As it was at the start: it may be deleted meanwhile.
	log   datadir.LogDir
	// opened is closed when the partition is in the table; nil while nobody opens it.
	opened chan struct{}
}

// postpone leaves a log for later if a start has nothing to do for it. Where other nodes
// have replicas, these wait for ours.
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

// openLate opens a log that was left for later, or waits for who does.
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
	d.placed.Add(-1) // It counts when it is open.
	if err := d.hasFailed(); err != nil {
		r.put(p, &replica{id: l.topic.ID, disk: d, err: fmt.Errorf("%w: %w", partition.ErrOffline, err)})
		return
	}
	d.loadOne(r.image.Load(), l.topic, l.log)
	x := r.opened(p)
	switch {
	case x == nil: // It was another topic's, and is put away.
		r.opts.Log.Error("partition offline: its directory is missing", "topic", p.Topic, "partition", p.Index)
		r.put(p, &replica{id: l.topic.ID, err: ErrMissing})
	case x.err == nil:
		d.failUnlessShort("recover", d.syncRecovered([]*replica{x}))
		if err := d.hasFailed(); err != nil { // Perhaps before the table had it.
			x.Fail(err)
		}
	}
}

// openRest opens all that was left for later.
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

// rest are the partitions that were left for later and are not open yet.
func (r *Replicas) rest() []model.Partition {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Keys(r.mu.late))
}
