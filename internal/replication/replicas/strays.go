package replicas

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A log that this node no longer uses as a replica is renamed to TOPIC-N.HEX-stray, whether its partition has moved
// away, its replica is rebuilt, it is a duplicate, or its topic is unknown. It is deleted once it is proven redundant
// (strayreview.go), or returns to its partition at a startup (strayrestore.go). Until then it is reported.

// strayKey identifies the partition of a stray log, whose directory name may have a truncated topic name.
type strayKey struct {
	topic model.TopicID // Zero if it cannot be read.
	index int32
}

// stray is a stray log.
type stray struct {
	strayKey
	disk         *disk
	name         string
	bytes        int64
	topicDeleted atomic.Bool
	keptBecause  atomic.Pointer[string] // Nil until the log is reported.
	review       strayReview
}

func (s *stray) path() string { return s.disk.dir.LogPath(s.name) }

// strayTable holds the stray logs of all disks.
type strayTable struct {
	wake wake.Signal // Asks for a review.
	mu   struct {
		lockorder.Mutex[lockorder.Strays]
		logs map[strayKey][]*stray
	}
}

func (t *strayTable) init() { t.wake, t.mu.logs = wake.NewSignal(), map[strayKey][]*stray{} }

// add enters a -stray directory. If contents is nil, the review reads the log.
func (t *strayTable) add(d *disk, name string, contents *logContents) {
	l, _ := datadir.ParseLogDir(name)
	s := &stray{strayKey: strayKey{index: l.Partition.Index}, disk: d, name: name, bytes: d.dir.LogBytes(name)}
	if id, known, err := d.dir.TopicID(name); err == nil && known {
		s.topic = id
		s.topicDeleted.Store(d.owner.wasRemoved(id))
	}
	if s.review.since = d.owner.opts.Now(); contents != nil {
		s.review.proof = newRedundancyProof(s.strayKey, contents)
	}
	d.strayBytes.Add(s.bytes)
	t.mu.Lock()
	t.mu.logs[s.strayKey] = append(t.mu.logs[s.strayKey], s)
	t.mu.Unlock()
	t.wake.Wake()
}

func (t *strayTable) remove(s *stray) {
	s.disk.strayBytes.Add(-s.bytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	rest := slices.DeleteFunc(t.mu.logs[s.strayKey], func(o *stray) bool { return o == s })
	if t.mu.logs[s.strayKey] = rest; len(rest) == 0 {
		delete(t.mu.logs, s.strayKey)
	}
}

// of returns the stray logs of a partition.
func (t *strayTable) of(topic model.TopicID, index int32) []*stray {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.mu.logs[strayKey{topic, index}])
}

// all returns the stray logs of the disks that have not failed.
func (t *strayTable) all() (all []*stray) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, logs := range t.mu.logs {
		all = append(all, logs...)
	}
	return slices.DeleteFunc(all, func(s *stray) bool { return s.disk.failure() != nil })
}

// KeptStray is a stray log that the node cannot prove redundant.
type KeptStray struct {
	Dir, Name string // The log directory, and the name of the log in it.
	Bytes     int64
	Reason    string
}

// KeptStrays returns the stray logs that are kept, the largest first. It does not wait for a disk.
func (r *Replicas) KeptStrays() (kept []KeptStray) {
	for _, s := range r.strays.all() {
		if why := s.keptBecause.Load(); why != nil {
			kept = append(kept, KeptStray{s.disk.dir.Path(), s.name, s.bytes, *why})
		}
	}
	slices.SortFunc(kept, func(a, b KeptStray) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) })
	return kept
}

// makeStray closes a replica on which all work has stopped, and renames its directory to -stray.
func (d *disk) makeStray(p model.Partition, x *replica) (name string, err error) {
	if x.Partition == nil {
		defer d.forgetCheckpoints(p)
		return d.renameLog(p, datadir.Stray)
	}
	defer d.closeRetired(x)
	return d.closeAsStray(p, x.Log(), x.HighWatermark())
}

func (d *disk) closeAsStray(p model.Partition, log *commitlog.Log, highWatermark model.Offset) (name string, err error) {
	defer d.incoming.forget(p)
	defer d.forgetCheckpoints(p)
	var contents *logContents
	// The journal drops the entries of a closed log, so the log's own files must have them first.
	if err = log.Err(); err == nil && log.DependsOnJournal(log.End()) {
		err = log.Sync()
		d.checkDiskError(err)
	}
	if err == nil {
		contents, _ = contentsOf(log, highWatermark) // After an error, the review reads the log again.
	}
	log.Close() // If a full disk has no space for the indexes, recovery rebuilds them.
	options := commitlog.Options{RecoveryPoint: d.recoveryPoints.Written(p), CleanedTo: max(0, d.cleanedOffset(p))}
	return d.renameToStray(p, datadir.StrayCheckpoint{Log: options, HighWatermark: highWatermark}, contents)
}

// renameToStray renames a log that is not open. The log takes its checkpoint entries with it, because opening it needs them.
func (d *disk) renameToStray(p model.Partition, c datadir.StrayCheckpoint, contents *logContents) (string, error) {
	if err := d.failure(); err != nil {
		// The journal may have records that the log lacks. The next startup restores them, but only to a log with this name.
		return "", err
	}
	name, notStored, err := d.dir.RenameToStray(p, c, d.owner.opts.Random)
	if err != nil {
		return "", err
	}
	if notStored != nil {
		d.owner.opts.Log.Warn("cannot store the checkpoints of a stray log; if it is restored, records removed by DeleteRecords may reappear",
			"dir", d.dir.LogPath(name), "err", notStored)
	}
	d.owner.strays.add(d, name, contents)
	return name, nil
}
