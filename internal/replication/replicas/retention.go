package replicas

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/clockjump"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// retention gives up what the topics' retention says, and removes from the disk what
// was deleted, by whomever. It looks at the partitions whose time has come, and at
// those that somebody touched, by appending, trimming or configuring. All others cost
// nothing.
type retention struct {
	disk *disk
	leap clockjump.Clock
	// soon is set when a check should go on. deleted counts what it and others took.
	soon    atomic.Bool
	deleted struct{ segments, bytes atomic.Int64 }
	mu      struct {
		lockorder.Mutex[lockorder.Retention]
		due     queue
		touched map[*partition.Partition]struct{}
		trimmed map[*partition.Partition]struct{} // See trimmed.
		looking []*partition.Partition            // The rest of the check under way.
		// deleting are the partitions with deleted segments to remove, retired the
		// directories.
		deleting map[*partition.Partition]struct{}
		retired  []retired
	}
}

// retired is a directory that will be removed.
type retired struct {
	name string
	at   time.Time
}

func (r *retention) init(d *disk) {
	r.disk, r.mu.due = d, newQueue()
	r.mu.touched, r.mu.trimmed = map[*partition.Partition]struct{}{}, map[*partition.Partition]struct{}{}
	r.mu.deleting = map[*partition.Partition]struct{}{}
}

// retainAtOnce is how many partitions are looked at in one go. After a start
// each is looked at once, which may cost reading an index; then marks and
// checkpoints have their turn in between.
const retainAtOnce = 500

// touch says that retention should look at a partition with its next check.
func (r *retention) touch(p *partition.Partition) {
	r.mu.Lock()
	r.mu.touched[p] = struct{}{}
	r.mu.Unlock()
}

// trimmed says that segments of a partition may lie before its start.
func (r *retention) trimmed(p *partition.Partition) {
	r.mu.Lock()
	r.mu.trimmed[p] = struct{}{}
	r.mu.Unlock()
}

// hasDeleted notes a partition whose files have to be removed.
func (r *retention) hasDeleted(p *partition.Partition) {
	r.mu.Lock()
	r.mu.deleting[p] = struct{}{}
	r.mu.Unlock()
}

// removeLater notes a directory that was put away.
func (r *retention) removeLater(name string) {
	r.mu.Lock()
	r.mu.retired = append(r.mu.retired, retired{name, r.disk.owner.opts.Now()})
	r.mu.Unlock()
}

// forget forgets a partition that is gone.
func (r *retention) forget(p *partition.Partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.due.remove(p)
	delete(r.mu.touched, p)
	delete(r.mu.trimmed, p)
	delete(r.mu.deleting, p)
}

// takeDue takes some of the partitions to look at; more says that there are
// others. Who is touched while they are looked at waits for the next check.
func (r *retention) takeDue(now time.Time, atMost int) (due []*partition.Partition, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.looking) == 0 {
		r.mu.looking = slices.Collect(maps.Keys(r.mu.touched))
		clear(r.mu.touched)
		for q, ok := r.mu.due.takeFirst(now.UnixMilli()); ok; q, ok = r.mu.due.takeFirst(now.UnixMilli()) {
			r.mu.looking = append(r.mu.looking, q.p)
		}
	}
	n := min(atMost, len(r.mu.looking))
	due, r.mu.looking = r.mu.looking[:n], r.mu.looking[n:]
	return due, len(r.mu.looking) > 0
}

// retain gives up what the topics' retention says.
func (r *retention) retain() error {
	d := r.disk
	now := r.leap.Old(d.owner.opts.Now())
	deleted, bytes := r.deleted.segments.Load(), r.deleted.bytes.Load()
	due, more := r.takeDue(now, retainAtOnce)
	var errs []error
	for _, p := range due {
		if x := d.replicaOf(p); x != nil && x.Err() == nil {
			errs = append(errs, r.retainOne(x, now))
		}
	}
	if more {
		r.soon.Store(true)
		d.wakeKeeper()
	}
	if n := r.deleted.segments.Load() - deleted; n > 0 {
		d.owner.opts.Log.Info("segments deleted by retention", "dir", d.dir.Path(), "segments", n, "bytes", r.deleted.bytes.Load()-bytes)
	}
	return errors.Join(errs...)
}

// retainOne looks at a partition, and notes when to look again.
func (r *retention) retainOne(x *replica, now time.Time) error {
	n, err := x.Retain(now)
	if n > 0 {
		r.disk.deletedSome(x)
	}
	at, ok, err2 := x.RetainAt()
	if err = notClosed(errors.Join(err, err2)); err != nil {
		at, ok = 0, true // It is tried again.
	}
	if ok {
		// What could not go yet waits for the next check.
		next := now.Add(r.disk.owner.config.Load().RetentionCheck).UnixMilli()
		if at <= now.UnixMilli() {
			at = next
		}
		r.mu.Lock()
		r.mu.due.set(x.Partition, at)
		r.mu.Unlock()
	}
	if s, _ := x.State(model.NoEpoch); s.Committed < s.End {
		r.touch(x.Partition) // What is not committed could not go.
	}
	if x.IdleSince(now) >= idleAfter {
		// Looking opened files that nobody else wants: the second time they have not
		// been used since the first.
		x.Log().Idle()
		x.Log().Idle()
	}
	return err
}

// deletedSome notes a partition of which segments were deleted: their files
// have to be removed, and its mark has the old start.
func (d *disk) deletedSome(x *replica) {
	d.retention.hasDeleted(x.Partition)
	d.marks.grew(x.Partition)
}

// notClosed forgets the error of a log that was closed meanwhile.
func notClosed(err error) error {
	if errors.Is(err, commitlog.ErrClosed) {
		return nil
	}
	return err
}

// dropTrimmed deletes the segments that lie before where logs start.
func (r *retention) dropTrimmed() error {
	r.mu.Lock()
	trimmed := slices.Collect(maps.Keys(r.mu.trimmed))
	clear(r.mu.trimmed)
	r.mu.Unlock()
	now := r.disk.owner.opts.Now()
	var errs []error
	for _, p := range trimmed {
		x := r.disk.replicaOf(p)
		if x == nil || x.Err() != nil {
			continue
		}
		n, err := x.DropTrimmed(now)
		if n > 0 {
			r.disk.deletedSome(x)
		}
		errs = append(errs, notClosed(err))
	}
	return errors.Join(errs...)
}

// waiting are the partitions with files to remove, and how many directories there
// are.
func (r *retention) waiting() (deleting []*partition.Partition, directories int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.mu.deleting)), len(r.mu.retired)
}

// remove frees deleted segments and directories whose time has come: on a disk that
// is nearly full, at once.
func (r *retention) remove() error {
	if deleting, directories := r.waiting(); len(deleting)+directories == 0 {
		return nil
	}
	return r.removeNow(r.disk.dir.Low())
}

// removeNow is remove; atOnce says that nothing waits for its time.
func (r *retention) removeNow(atOnce bool) error {
	return errors.Join(r.removeSegments(atOnce), r.removeDirectories(atOnce))
}

func (r *retention) removeSegments(atOnce bool) error {
	now := r.disk.owner.opts.Now()
	deleting, _ := r.waiting()
	var errs []error
	for _, p := range deleting {
		delay := p.Config().FileDeleteDelay
		if atOnce {
			delay = math.MinInt64 // Whatever the clock has done: the trimmer goes on until it is done.
		}
		waiting, err := p.Log().DeleteExpired(now, delay)
		errs = append(errs, notClosed(err))
		if waiting == 0 {
			r.mu.Lock()
			delete(r.mu.deleting, p)
			r.mu.Unlock()
		}
	}
	return errors.Join(errs...)
}

func (r *retention) removeDirectories(atOnce bool) error {
	now := r.disk.owner.opts.Now()
	delay := r.disk.owner.config.Load().Topic.FileDeleteDelay
	var due []string
	r.mu.Lock()
	r.mu.retired = slices.DeleteFunc(r.mu.retired, func(x retired) bool {
		if !atOnce && now.Sub(x.at) < delay {
			return false
		}
		due = append(due, x.name)
		return true
	})
	r.mu.Unlock()
	var errs []error
	for _, name := range due {
		errs = append(errs, r.disk.dir.RemoveLog(name))
	}
	return errors.Join(errs...)
}
