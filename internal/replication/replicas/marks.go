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

// marks say of each log of a disk up to where the next start need not read it. A log
// that has grown gets a new one: first it is taken, and then all are written.
type marks struct {
	disk    *disk
	keeping lockorder.Mutex[lockorder.Keeping] // Held by who takes marks: one at a time of a log.
	writing lockorder.Mutex[lockorder.Writing] // Held by write.
	// behind is how many bytes were synced since the last marks: many call for the keeper.
	behind atomic.Int64
	mu     struct {
		lockorder.Mutex[lockorder.Marks]
		newest datadir.Marks
		// written are those that the file has.
		written datadir.Marks
		// forgotten are partitions that are gone, but have a mark in the file.
		forgotten map[model.Partition]struct{}
		// grown are the partitions that have something above their mark: the keeper
		// looks at these only, however many there are.
		grown  map[*partition.Partition]struct{}
		starts starts
	}
}

// load takes the marks that the file had: they are good until a log has a newer one.
func (m *marks) load(d *disk, found datadir.Marks) {
	m.disk = d
	m.mu.newest, m.mu.written = maps.Clone(found), maps.Clone(found)
	m.mu.forgotten, m.mu.grown, m.mu.starts = map[model.Partition]struct{}{}, map[*partition.Partition]struct{}{}, starts{}
}

// own marks all logs of a directory whose marks are not ours, or that is new.
// From then on a log without a mark is one that we made: recovery need not
// expect the gaps that Kafka's cleaner leaves, and takes none for records.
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

// stale reports whether the next start would have to read something, or find
// another beginning, because of what happened since the mark.
func (m *marks) stale(x *replica) bool {
	m.mu.Lock()
	mark := m.mu.newest[x.ID]
	m.mu.Unlock()
	l := x.Log()
	return mark.Offset != l.End() || mark.Start != l.Start()
}

// grew notes that a partition has something above its mark, or another start.
func (m *marks) grew(p *partition.Partition) {
	m.mu.Lock()
	m.mu.grown[p] = struct{}{}
	m.mu.Unlock()
}

// grown are the partitions that grew since their last mark.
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

// eachGrown calls do for the partitions with something above their mark, and
// forgets those that are gone.
func (m *marks) eachGrown(do func(*replica)) {
	for _, p := range m.grown() {
		if x := m.disk.replicaOf(p); x != nil && x.Err() == nil {
			do(x)
		} else {
			m.forgetGrown(p)
		}
	}
}

// synced counts what a recovery would have to read, and calls for marks when it
// becomes much.
func (m *marks) synced(bytes int64) {
	if m.behind.Add(bytes) >= markBytes {
		m.disk.wakeKeeper()
	}
}

// renew marks the logs that have grown since their last mark. Where appends
// are not synced anyway, a mark costs a sync, and so comes seldom, unless
// compaction waits for it.
func (m *marks) renew() error {
	m.behind.Store(0)
	return m.renewSome(func(x *replica) bool { return x.Config().FsyncAcks })
}

// renewSome is renew for who says which logs are synced anyway.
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

// cleanerWaits reports whether a log has segments that only the lack of a mark
// keeps from being compacted.
func (m *marks) cleanerWaits(x *replica) bool {
	return x.Config().Compact && x.Log().ActiveBase() > m.written(x.ID).Segment
}

// markTogether is how many logs are marked in one go. A topic that is deleted
// meanwhile waits for the end of it.
const markTogether = 256

// take marks logs, so many at a time; write keeps the marks.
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
	var begun []int // Places in logs.
	var markings []*commitlog.Marking
	for i, x := range logs {
		m.forgetGrown(x.Partition)          // Before it begins: what grows from now on says so again.
		m.disk.retention.touch(x.Partition) // The last look at it may have been before the last append.
		marking, err := x.BeginMarkOf(m.disk)
		if err != nil {
			errs[i] = m.notTaken(x, err)
			continue
		}
		m.disk.checkpoints.isUncertain(x.ID) // It has not grown any more.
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

// notTaken sees to it that a log is marked another time, unless it is gone.
func (m *marks) notTaken(x *replica, err error) error {
	if errors.Is(err, commitlog.ErrClosed) || errors.Is(err, partition.ErrMoved) {
		return nil
	}
	m.disk.Grown(x.Partition)
	return err
}

// keep keeps a mark, unless the partition was deleted meanwhile: one of the
// same name may be there already.
func (m *marks) keep(x *replica, mark commitlog.Mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.replicaOf(x.Partition) != nil {
		m.mu.newest[x.ID] = mark
	}
}

// set gives a mark to a partition that is not open here yet.
func (m *marks) set(p model.Partition, mark commitlog.Mark) {
	m.mu.Lock()
	m.mu.newest[p] = mark
	m.mu.Unlock()
}

// write makes the marks durable. It holds a lock while the disk works: an
// older set must not be written over a newer one.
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

// noteWritten notes which marks the file has, and returns the replicas that have
// another one there now.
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

// written is the mark of a partition that the next start finds.
func (m *marks) written(p model.Partition) commitlog.Mark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.written[p]
}

// forget forgets the mark of a partition that is gone: a topic of its name
// may be made again.
func (m *marks) forget(p model.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.written, p)
	if _, ok := m.mu.newest[p]; ok {
		delete(m.mu.newest, p)
		m.mu.forgotten[p] = struct{}{}
	}
}

// fresh prepares a partition that is made now: a mark that a partition of its
// name left in the file would vouch for what this one will write.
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
