package replicas

import (
	"errors"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	diskio "github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/model"
)

// recoveryPoints holds the recovery points of a disk's logs: the offsets below which startup need not read the logs.
// A log that has grown gets a new recovery point in two steps: take computes it, and write stores those of all logs
// together.
type recoveryPoints struct {
	disk    *disk
	taking  lockorder.Mutex[lockorder.RecoveryPointRound] // Held while taking recovery points, so that a log has only one in progress.
	writing lockorder.Mutex[lockorder.RecoveryPointWrite] // Held by write.
	mu      struct {
		lockorder.Mutex[lockorder.RecoveryPoints]
		newest datadir.RecoveryPoints
		// written are the recovery points in the file.
		written datadir.RecoveryPoints
		// forgotten are removed partitions that still have a recovery point in the file.
		forgotten map[model.Partition]struct{}
		// grown are the partitions with data above their recovery point. The maintenance loop examines only these, regardless
		// of the total number.
		grown  map[*partition.Partition]struct{}
		starts pendingLogStarts
	}
}

// load adopts the recovery points from the file. Each is valid until its log has a newer one.
func (m *recoveryPoints) load(d *disk, found datadir.RecoveryPoints) {
	m.disk = d
	m.mu.newest, m.mu.written = maps.Clone(found), maps.Clone(found)
	m.mu.forgotten, m.mu.grown, m.mu.starts = map[model.Partition]struct{}{}, map[*partition.Partition]struct{}{}, pendingLogStarts{}
}

// adoptLogs takes recovery points for all logs in a directory that is new or has no valid Barnabas recovery points.
// From then on, any log without a recovery point is known to have been created by Barnabas. Recovery therefore
// rejects, in such a log, the offset gaps that Kafka's cleaner would leave.
func (m *recoveryPoints) adoptLogs() error {
	if m.disk.recovery.HasPoints {
		return nil
	}
	var all []*replica
	m.disk.each(func(x *replica) {
		if m.isStale(x) {
			all = append(all, x)
		}
	})
	return errors.Join(m.take(all, iosched.UnpacedLogs), m.write(false))
}

// isStale reports whether the log has changed since its recovery point.
func (m *recoveryPoints) isStale(x *replica) bool {
	m.mu.Lock()
	point := m.mu.newest[x.ID]
	m.mu.Unlock()
	return !x.Log().IsCoveredBy(point)
}

// markGrown records that a partition has data above its recovery point, or a new log start offset.
func (m *recoveryPoints) markGrown(p *partition.Partition) {
	m.mu.Lock()
	m.mu.grown[p] = struct{}{}
	m.mu.Unlock()
}

// markChanged calls markGrown for the logs that have changed without an append, for example by compaction. They need a
// new recovery point too: startup detects a lost or outdated state file only if the recovery point has its current
// revision.
func (m *recoveryPoints) markChanged() error {
	for _, x := range m.disk.all() {
		if x.Err() == nil && m.isStale(x) {
			m.markGrown(x.Partition)
		}
	}
	return nil
}

// grown returns the partitions that have grown since their last recovery point.
func (m *recoveryPoints) grown() []*partition.Partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.mu.grown))
}

func (m *recoveryPoints) forgetGrown(p *partition.Partition) {
	m.mu.Lock()
	delete(m.mu.grown, p)
	m.mu.Unlock()
}

// eachGrown calls do for each partition that has grown, and drops those that are removed or offline.
func (m *recoveryPoints) eachGrown(do func(*replica)) {
	for _, p := range m.grown() {
		if x := m.disk.replicaOf(p); x != nil && x.Err() == nil {
			do(x)
		} else {
			m.forgetGrown(p)
		}
	}
}

// take takes recovery points for logs. together is the batch size. The recovery points become durable with the next
// write.
func (m *recoveryPoints) take(logs []*replica, together int) error {
	var errs []error
	for some := range slices.Chunk(logs, max(together, 1)) {
		errs = append(errs, m.takeWith(some, m.disk.io.FinishAtOnce))
	}
	return errors.Join(errs...)
}

func (m *recoveryPoints) takeWith(batch []*replica, finish diskio.FinishFunc) error {
	m.taking.Lock()
	defer m.taking.Unlock()
	return errors.Join(m.takeBatch(batch, finish)...)
}

// takeBatch takes recovery points for logs and returns an error or nil for each. The caller holds m.taking.
func (m *recoveryPoints) takeBatch(logs []*replica, finish diskio.FinishFunc) []error {
	errs := make([]error, len(logs))
	var begun []int // Indexes into logs.
	var pending []*commitlog.PendingRecoveryPoint
	for i, x := range logs {
		m.forgetGrown(x.Partition)             // Clear the grown flag first, so that later appends set it again.
		m.disk.retention.schedule(x.Partition) // Schedule a retention check, because the last one may have run before the last append.
		marking, err := x.BeginRecoveryPointOn(m.disk)
		if err != nil {
			errs[i] = m.retryLater(x, err)
			continue
		}
		m.disk.checkpoints.markStale(x.ID) // The high watermark checkpoint examines the grown partitions, and this one has just left that set.
		x.lastRecoveryPoint.Store(m.disk.owner.opts.Now().UnixNano())
		begun, pending = append(begun, i), append(pending, marking)
	}
	taken, failed := finish(pending)
	for j, i := range begun {
		if failed[j] != nil {
			errs[i] = m.retryLater(logs[i], failed[j])
			continue
		}
		m.record(logs[i], taken[j])
	}
	return errs
}

// retryLater schedules another attempt at a recovery point, unless the log was closed or moved.
func (m *recoveryPoints) retryLater(x *replica, err error) error {
	if errors.Is(err, commitlog.ErrClosed) || errors.Is(err, partition.ErrMoved) {
		return nil
	}
	m.disk.LogGrew(x.Partition)
	return err
}

// record stores a recovery point in memory. It does nothing if the partition was deleted meanwhile, because a new
// partition with the same name may already exist.
func (m *recoveryPoints) record(x *replica, point commitlog.RecoveryPoint) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.replicaOf(x.Partition) != nil {
		m.mu.newest[x.ID] = point
	}
}

// set records a recovery point for a partition that is not open here yet.
func (m *recoveryPoints) set(p model.Partition, point commitlog.RecoveryPoint) {
	m.mu.Lock()
	m.mu.newest[p] = point
	m.mu.Unlock()
}

// write makes the recovery points durable. It holds a lock during the I/O so that an older set cannot overwrite a
// newer one.
func (m *recoveryPoints) write(forKafka bool) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	newest := maps.Clone(m.mu.newest)
	forgotten := slices.Collect(maps.Keys(m.mu.forgotten))
	m.mu.Unlock()
	if err := m.disk.dir.WriteRecoveryPoints(newest, forKafka); err != nil {
		return err
	}
	// Notify the logs only now that the file is durable. They delete the snapshots that earlier recovery points need,
	// and the cleaner may rewrite the segments below the new one.
	for x, point := range m.noteWritten(newest, forgotten) {
		x.Log().RecoveryPointStored(point)
	}
	return nil
}

// noteWritten records the file's new contents and returns the replicas whose durable recovery point changed.
func (m *recoveryPoints) noteWritten(all datadir.RecoveryPoints, forgotten []model.Partition) map[*replica]commitlog.RecoveryPoint {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := map[*replica]commitlog.RecoveryPoint{}
	for p, point := range all {
		now, ok := m.mu.newest[p]
		if !ok {
			delete(all, p) // The partition has been removed in the meantime.
		} else if x := m.disk.owner.lookupOpen(p); point == now && point != m.mu.written[p] && x != nil && x.disk == m.disk {
			changed[x] = point
		}
	}
	m.mu.written = all
	for _, p := range forgotten {
		delete(m.mu.forgotten, p)
	}
	return changed
}

// written returns a partition's durable recovery point.
func (m *recoveryPoints) written(p model.Partition) commitlog.RecoveryPoint {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.written[p]
}

// forget drops the recovery point of a removed partition, because its topic name may be reused.
func (m *recoveryPoints) forget(p model.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.written, p)
	if _, ok := m.mu.newest[p]; ok {
		delete(m.mu.newest, p)
		m.mu.forgotten[p] = struct{}{}
	}
}

// prepareNew must be called before a partition is created. It removes any recovery point left by an earlier
// partition with the same name, which would make recovery trust the new log's data.
func (m *recoveryPoints) prepareNew(p model.Partition) error {
	m.forget(p)
	m.mu.Lock()
	_, left := m.mu.forgotten[p]
	m.mu.Unlock()
	if !left {
		return nil
	}
	return m.write(false)
}
