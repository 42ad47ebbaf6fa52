package replicas

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/histogram"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// Stats are the flush metrics of all disks.
type Stats struct {
	// Flushes is how long each group of appends took to become durable.
	Flushes histogram.Durations
	// FlushedBytes and FlushedPartitions are totals over all groups.
	FlushedBytes, FlushedPartitions atomic.Uint64
}

func (s *Stats) recordFlush(took time.Duration, bytes int64, partitions int) {
	s.Flushes.Observe(took)
	s.FlushedBytes.Add(uint64(max(bytes, 0)))
	s.FlushedPartitions.Add(uint64(partitions))
}

// Stats returns the counters.
func (r *Replicas) Stats() *Stats { return &r.stats }

// ReceivedBytes returns how many bytes of records the followers have fetched.
func (r *Replicas) ReceivedBytes() uint64 { return r.fetchers.ReceivedBytes.Load() }

// FailedISRChanges returns the number of ISR changes that failed. See [alterisr.Sender.Failures].
func (r *Replicas) FailedISRChanges() uint64 { return r.isrChanges.Failures.Load() }

// Totals are sums over all partitions.
type Totals struct {
	Partitions, Offline int
	Bytes               int64
	Segments, Producers int
	// Unsynced is how many records are appended and not durable yet.
	Unsynced int64
	// MaxLag is the highest [partition.Stats.Lag].
	MaxLag int64
	// OldestTxn is the timestamp of the oldest open transaction, in milliseconds
	// since 1970; 0 if none is open.
	OldestTxn int64
}

// Totals returns sums over this node's partitions.
func (r *Replicas) Totals() Totals {
	var t Totals
	r.openAllDeferred()
	r.mu.RLock()
	t.Partitions = len(r.mu.parts)
	for _, x := range r.mu.parts {
		if x.err != nil {
			t.Offline++
		}
	}
	r.mu.RUnlock()
	r.each(func(x *replica) {
		n := x.Stats()
		if n.Offline {
			t.Offline++
		}
		t.Bytes += n.Bytes
		t.MaxLag = max(t.MaxLag, n.Lag)
		t.Segments += n.Segments
		t.Producers += n.Producers
		if n.OldestTxn > 0 && (t.OldestTxn == 0 || n.OldestTxn < t.OldestTxn) {
			t.OldestTxn = n.OldestTxn
		}
		t.Unsynced += max(0, int64(n.End-x.Log().SyncedEnd()))
	})
	return t
}

// DirStats are the metrics of one log directory.
type DirStats struct {
	Path string
	// Partitions counts the partitions here, including future replicas. Moving counts only the future replicas.
	Partitions, Moving int64
	// StrayBytes is the size of the stray logs, without those of deleted topics that are kept.
	StrayBytes int64
	// DeletedSegments and DeletedBytes count deletions for any reason.
	DeletedSegments, DeletedBytes uint64
	// Percent is log.retention.disk.percent, or 0 if disabled. PercentSegments and PercentBytes count the deletions
	// it caused. PercentStuck means that usage exceeds the limit and nothing is left to delete, or deleting frees no space.
	Percent                       int64
	PercentSegments, PercentBytes uint64
	PercentStuck                  bool
}

// DirStats returns the metrics of each log directory that could be opened.
func (r *Replicas) DirStats() []DirStats {
	all := make([]DirStats, 0, len(r.disks))
	for _, d := range r.disks {
		all = append(all, DirStats{
			Path: d.dir.Path(), Partitions: d.partitionCount.Load(), Moving: int64(len(r.movesTo(d))), StrayBytes: d.owner.strays.UnexplainedBytes(d),
			DeletedSegments: uint64(d.retention.Deleted().Segments.Load()), DeletedBytes: uint64(d.retention.Deleted().Bytes.Load()),
			Percent: d.trimmer.Percent(), PercentStuck: d.trimmer.IsStuck(),
			PercentSegments: uint64(d.trimmer.Dropped().Segments.Load()), PercentBytes: uint64(d.trimmer.Dropped().Bytes.Load()),
		})
	}
	return all
}

// DirsStuckAboveLimit returns the paths of the directories for which [DirStats.PercentStuck] is set.
func (r *Replicas) DirsStuckAboveLimit() (paths []string) {
	for _, d := range r.disks {
		if d.trimmer.IsStuck() {
			paths = append(paths, d.dir.Path())
		}
	}
	return paths
}

// OldestTransactions returns where the oldest open transaction begins, in each partition that this node leads and that has one.
func (r *Replicas) OldestTransactions() map[model.Partition]model.Offset {
	firstOffsets := map[model.Partition]model.Offset{}
	for _, x := range r.opened() {
		if _, leader := x.Epoch(); leader != r.opts.Self {
			continue
		}
		if n := x.Stats(); n.LastStable < n.HighWatermark {
			firstOffsets[x.ID] = n.LastStable
		}
	}
	return firstOffsets
}

// Online reports whether the data directory at a path is one of this node's,
// and has not failed.
func (r *Replicas) Online(path string) bool {
	return slices.ContainsFunc(r.disks, func(d *logDir) bool { return d.dir.Path() == path && d.failure() == nil })
}

// PartitionStats calls the callback for every local partition that can be served, in no particular order.
func (r *Replicas) PartitionStats(each func(model.Partition, partition.Stats)) {
	r.each(func(x *replica) { each(x.ID, x.Stats()) })
}

// RetentionPercent returns log.retention.disk.percent, or 0 if it is off.
func (r *Replicas) RetentionPercent() int { return r.config.Load().Disks.RetentionPercent }
