package replicas

import (
	"sync"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// load opens the partitions whose directories are here.
func (d *disk) load(image *metadata.Image, ours map[model.Partition]*metadata.Topic, logs []datadir.LogDir) error {
	began := d.owner.opts.Now()
	sideBySide(d.owner.config.Load().RecoveryThreads, len(logs), func(i int) {
		if t := ours[logs[i].Partition]; !d.postpone(t, logs[i]) {
			d.loadOne(image, t, logs[i])
		}
	})
	d.forgetStrangers(ours)
	if n := d.outdated.Load(); n > 0 {
		d.owner.opts.Log.Warn("partitions were reassigned while this broker was removed or down: their old logs are kept as *-stray and can be deleted; run "+
			"'barnabas cluster rebalance' to give it new replicas", "dir", d.dir.Path(), "logs", n)
	}
	// Before appliedFile says that everything was made: a kill may have come
	// between making and syncing.
	if d.unsure.Load() {
		if err := d.dir.SyncAll(); err != nil {
			return err
		}
	}
	// What was recovered above the marks is in the page cache at best.
	if err := d.syncRecovered(d.all()); err != nil {
		return err
	}
	say := d.owner.opts.Log.Info
	if d.recovery.Clean || len(logs) == 0 { // As it should be, at every start.
		say = d.owner.opts.Log.Debug
	}
	say("logs opened", "dir", d.dir.Path(), "logs", len(logs), "clean", d.recovery.Clean,
		"took", d.owner.opts.Now().Sub(began))
	return nil
}

// sideBySide has so many goroutines, one at least, do n things.
func sideBySide(workers, n int, do func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(max(workers, 1), n) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				do(int(i))
			}
		})
	}
	all.Wait()
}

// loadOne opens a log, or puts it away. t is the topic of its name, nil if there is none here.
func (d *disk) loadOne(image *metadata.Image, t *metadata.Topic, l datadir.LogDir) {
	log := d.owner.opts.Log
	id, known, err := d.dir.TopicID(l.Name)
	if l.Kind != datadir.Live {
		if l.Kind == datadir.Deleted || l.Kind == datadir.Stray && known && d.owner.wasRemoved(id) {
			d.retention.removeLater(l.Name)
		}
		return
	}
	switch {
	case err != nil && t != nil && !d.wasMade(t.Partitions[l.Partition.Index].Created):
		// The power failed while it was being made: it never held a record.
		log.Warn("recreating incomplete partition directory", "dir", d.dir.LogPath(l.Name), "err", err)
		if name, err := d.dir.RetireLog(l.Partition, datadir.Deleted, d.owner.opts.Random); err == nil {
			d.retention.removeLater(name)
		}
	case err != nil:
		log.Error("cannot read partition directory", "dir", d.dir.LogPath(l.Name), "err", err)
		if t != nil {
			d.owner.failed(d, l.Partition, t.ID, err)
		}
	case t == nil && known && image.TopicByID(id) != nil:
		d.outdate(l)
	case t == nil || known && id != t.ID:
		d.stray(l, id, known)
	case d.owner.opened(l.Partition) != nil:
		log.Error("partition found in two log directories, ignoring the second", "dir", d.dir.LogPath(l.Name))
	default:
		if !d.wasMade(t.Partitions[l.Partition.Index].Created) {
			d.unsure.Store(true) // It is there, but perhaps in the page cache only.
		}
		if !known { // Lost in a power cut, or of a Kafka before topic ids.
			if err := d.dir.CreateLog(l.Partition, t.ID, true); err != nil {
				log.Error("cannot write the topic id of a partition directory", "dir", d.dir.LogPath(l.Name), "err", err)
			}
		}
		d.owner.open(image, d, l.Partition, t.ID, true)
	}
}

// stray puts away a directory that belongs to no topic. If the metadata log
// knows that its topic was deleted, a crash came between, and it goes; else
// somebody may want what is in it.
func (d *disk) stray(l datadir.LogDir, id model.TopicID, known bool) {
	log, kind := d.owner.opts.Log, datadir.Stray
	if known && d.owner.wasRemoved(id) {
		kind = datadir.Deleted
	}
	name, err := d.dir.RetireLog(l.Partition, kind, d.owner.opts.Random)
	switch {
	case err != nil:
		log.Error("cannot rename stale partition directory", "dir", d.dir.LogPath(l.Name), "err", err)
	case kind == datadir.Deleted:
		log.Info("directory of a deleted topic renamed for deletion", "dir", d.dir.LogPath(name))
		d.retention.removeLater(name)
	default:
		log.Warn("directory belongs to no topic, renamed to *-stray", "dir", d.dir.LogPath(name))
	}
}

// outdate puts away a directory of a partition that has its replicas on other nodes.
func (d *disk) outdate(l datadir.LogDir) {
	if _, err := d.dir.RetireLog(l.Partition, datadir.Stray, d.owner.opts.Random); err != nil {
		d.owner.opts.Log.Error("cannot rename stale partition directory", "dir", d.dir.LogPath(l.Name), "err", err)
		return
	}
	d.outdated.Add(1)
}

// forgetStrangers forgets the marks of partitions that the image does not have.
func (d *disk) forgetStrangers(ours map[model.Partition]*metadata.Topic) {
	for p := range d.recovery.Marks {
		if ours[p] == nil {
			d.marks.forget(p)
		}
	}
}

// syncRecovered makes durable what recovery found in some partitions, and tells them so:
// from then on it is committed.
func (d *disk) syncRecovered(opened []*replica) error {
	var found []*replica
	for _, x := range opened {
		if l := x.Log(); l.SyncedEnd() < l.End() {
			found = append(found, x)
		}
	}
	if err := d.dir.SyncAhead(len(found)); err != nil {
		return err
	}
	for _, x := range found {
		s, err := x.BeginSyncOf(d)
		if err != nil {
			return err
		}
		x.Synced(s, s.Flush())
		d.Grown(x.Partition) // The next start need not read this again.
	}
	return nil
}

// wasRemoved reports whether the metadata log says that a topic was deleted.
func (r *Replicas) wasRemoved(id model.TopicID) bool {
	_, removed := r.opts.Removed[id]
	return removed
}
