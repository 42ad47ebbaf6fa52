package replicas

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// marks holds the recovery points of a disk's logs: the offsets below which startup need not read them. A log that
// has grown gets a new one in two steps: it is taken, and then all are written together.
type marks struct {
	disk    *disk
	keeping lockorder.Mutex[lockorder.Keeping] // Held while taking recovery points, so that a log has only one in progress.
	writing lockorder.Mutex[lockorder.Writing] // Held by write.
	// behind is the number of bytes synced since the last recovery points. A large value wakes the keeper.
	behind atomic.Int64
	mu     struct {
		lockorder.Mutex[lockorder.Marks]
		newest datadir.Marks
		// written are the recovery points in the file.
		written datadir.Marks
		// forgotten are removed partitions that still have a recovery point in the file.
		forgotten map[model.Partition]struct{}
		// grown are the partitions with data above their recovery point. The keeper examines only these, regardless
		// of the total number.
		grown  map[*partition.Partition]struct{}
		starts starts
	}
}

// load adopts the recovery points from the file. Each is valid until its log has a newer one.
func (m *marks) load(d *disk, found datadir.Marks) {
	m.disk = d
	m.mu.newest, m.mu.written = maps.Clone(found), maps.Clone(found)
	m.mu.forgotten, m.mu.grown, m.mu.starts = map[model.Partition]struct{}{}, map[*partition.Partition]struct{}{}, starts{}
}

// own takes recovery points for all logs in a directory that is new or has no valid ones from Barnabas. From then
// on, a log without a recovery point was created by Barnabas, so recovery need not allow for the offset gaps that
// Kafka's cleaner leaves and does not accept them.
func (m *marks) own() error {
	if m.disk.recovery.Known {
		return nil
	}
	var all []*replica
	m.disk.each(func(x *replica) {
		if m.stale(x) {
			all = append(all, x)
		}
	})
	return errors.Join(m.take(all, markTogether), m.write(false))
}

// stale reports whether the log's start or end offset has changed since its recovery point.
func (m *marks) stale(x *replica) bool {
	m.mu.Lock()
	mark := m.mu.newest[x.ID]
	m.mu.Unlock()
	l := x.Log()
	return mark.Offset != l.End() || mark.Start != l.Start()
}

// grew records that a partition has data above its recovery point, or a new log start offset.
func (m *marks) grew(p *partition.Partition) {
	m.mu.Lock()
	m.mu.grown[p] = struct{}{}
	m.mu.Unlock()
}

// grown returns the partitions that have grown since their last recovery point.
func (m *marks) grown() []*partition.Partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.mu.grown))
}

func (m *marks) forgetGrown(p *partition.Partition) {
	m.mu.Lock()
	delete(m.mu.grown, p)
	m.mu.Unlock()
}

// eachGrown calls do for each partition that has grown, and drops those that are removed or offline.
func (m *marks) eachGrown(do func(*replica)) {
	for _, p := range m.grown() {
		if x := m.disk.replicaOf(p); x != nil && x.Err() == nil {
			do(x)
		} else {
			m.forgetGrown(p)
		}
	}
}

// synced counts the bytes that recovery would have to read, and wakes the keeper at markBytes.
func (m *marks) synced(bytes int64) {
	if m.behind.Add(bytes) >= markBytes {
		m.disk.wakeKeeper()
	}
}

// renew takes recovery points for the logs that have grown. For logs that are not synced on append, a recovery
// point costs a sync, so it is taken rarely unless compaction is waiting for it.
func (m *marks) renew() error {
	m.behind.Store(0)
	return m.renewSome(func(x *replica) bool { return x.Config().FsyncAcks })
}

// renewSome is renew with a predicate for the logs that are already synced.
func (m *marks) renewSome(isSynced func(*replica) bool) error {
	now := m.disk.owner.opts.Now()
	var due []*replica
	m.eachGrown(func(x *replica) {
		if isSynced(x) || m.cleanerWaits(x) || now.Sub(time.Unix(0, x.marked.Load())) >= m.disk.owner.config.Load().RecoveryCheckpoint {
			due = append(due, x)
		}
	})
	if len(due) == 0 {
		return nil
	}
	return errors.Join(m.take(due, markTogether), m.write(false))
}

// cleanerWaits reports whether a log has segments that need only a recovery point to become compactable.
func (m *marks) cleanerWaits(x *replica) bool {
	return x.Config().Compact && x.Log().ActiveBase() > m.written(x.ID).Segment
}

// markTogether is the number of recovery points taken in one batch. A concurrent topic deletion waits for the
// batch.
const markTogether = 256

// take takes recovery points for logs, in batches of together. write makes them durable.
func (m *marks) take(logs []*replica, together int) error {
	var errs []error
	for some := range slices.Chunk(logs, max(together, 1)) {
		m.keeping.Lock()
		errs = append(errs, m.takeSome(some)...)
		m.keeping.Unlock()
	}
	return errors.Join(errs...)
}

// takeSome returns an error or nil for each log. Caller holds keeping.
func (m *marks) takeSome(logs []*replica) []error {
	errs := make([]error, len(logs))
	var begun []int // Indexes into logs.
	var markings []*commitlog.Marking
	for i, x := range logs {
		m.forgetGrown(x.Partition)          // Clear first, so that later appends flag it again.
		m.disk.retention.touch(x.Partition) // The last retention check may predate the last append.
		marking, err := x.BeginMarkOf(m.disk)
		if err != nil {
			errs[i] = m.notTaken(x, err)
			continue
		}
		m.disk.checkpoints.isUncertain(x.ID) // It is no longer in the grown set.
		x.marked.Store(m.disk.owner.opts.Now().UnixNano())
		begun, markings = append(begun, i), append(markings, marking)
	}
	taken, failed := commitlog.FinishAll(markings, m.disk.dir.SyncFor(len(markings)))
	for j, i := range begun {
		if failed[j] != nil {
			errs[i] = m.notTaken(logs[i], failed[j])
			continue
		}
		m.keep(logs[i], taken[j])
	}
	return errs
}

// notTaken schedules another attempt at a recovery point, unless the log was closed or moved.
func (m *marks) notTaken(x *replica, err error) error {
	if errors.Is(err, commitlog.ErrClosed) || errors.Is(err, partition.ErrMoved) {
		return nil
	}
	m.disk.Grown(x.Partition)
	return err
}

// keep records a recovery point unless the partition was deleted meanwhile, because a new one with the same name
// may already exist.
func (m *marks) keep(x *replica, mark commitlog.Mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.replicaOf(x.Partition) != nil {
		m.mu.newest[x.ID] = mark
	}
}

// set records a recovery point for a partition that is not open here yet.
func (m *marks) set(p model.Partition, mark commitlog.Mark) {
	m.mu.Lock()
	m.mu.newest[p] = mark
	m.mu.Unlock()
}

// write makes the recovery points durable. It holds a lock during the I/O so that an older set cannot overwrite a
// newer one.
func (m *marks) write(recoveryPoints bool) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	newest := maps.Clone(m.mu.newest)
	forgotten := slices.Collect(maps.Keys(m.mu.forgotten))
	m.mu.Unlock()
	if err := m.disk.dir.WriteMarks(newest, recoveryPoints); err != nil {
		return err
	}
	for x, mark := range m.noteWritten(newest, forgotten) {
		x.Log().Kept(mark)
	}
	return nil
}

// noteWritten records the file's new contents and returns the replicas whose durable recovery point changed.
func (m *marks) noteWritten(all datadir.Marks, forgotten []model.Partition) map[*replica]commitlog.Mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := map[*replica]commitlog.Mark{}
	for p, mark := range all {
		now, ok := m.mu.newest[p]
		if !ok {
			delete(all, p) // Forgotten meanwhile.
		} else if x := m.disk.owner.opened(p); mark == now && mark != m.mu.written[p] && x != nil && x.disk == m.disk {
			changed[x] = mark
		}
	}
	m.mu.written = all
	for _, p := range forgotten {
		delete(m.mu.forgotten, p)
	}
	return changed
}

// written returns a partition's durable recovery point.
func (m *marks) written(p model.Partition) commitlog.Mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.written[p]
}

// forget drops the recovery point of a removed partition, because its topic name may be reused.
func (m *marks) forget(p model.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.written, p)
	if _, ok := m.mu.newest[p]; ok {
		delete(m.mu.newest, p)
		m.mu.forgotten[p] = struct{}{}
	}
}

// fresh prepares for a new partition. It removes any recovery point left by an earlier one with the same name,
// which would otherwise vouch for the new log's data.
func (m *marks) fresh(p model.Partition) error {
	m.forget(p)
	m.mu.Lock()
	_, left := m.mu.forgotten[p]
	m.mu.Unlock()
	if !left {
		return nil
	}
	return m.write(false)
}
