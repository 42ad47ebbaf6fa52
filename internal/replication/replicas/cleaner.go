package replicas

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/replication/cleaner"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

func (r *Replicas) newCleaner() *cleaner.Cleaner {
	return cleaner.New(cleaner.Options{
		Each: func(do func(cleaner.Replica)) {
			r.each(func(x *replica) { do(cleaner.Replica{Partition: x.Partition, Dir: x.disk, Host: replicaHost{x}}) })
		},
		Has:   func(p *partition.Partition) bool { return r.replicaOf(p) != nil },
		Pause: r.backgroundPause, Required: r.requiredCompaction, Config: r.config.Load, Now: r.opts.Now, Log: r.opts.Log,
	})
}

// CleanerStats returns the counters of compaction.
func (r *Replicas) CleanerStats() *cleaner.Stats { return r.cleaner.Stats() }

// replicaHost implements [cleaner.Host] and [repair.Host].
type replicaHost struct{ *replica }

func (h replicaHost) RecoveryPoint() commitlog.RecoveryPoint {
	return h.disk.recoveryPoints.Written(h.ID)
}

func (h replicaHost) CleanedOffset() model.Offset { return h.disk.checkpoints.CleanedOffset(h.ID) }

func (h replicaHost) SetCleanedOffset(o model.Offset) error {
	return h.disk.checkpoints.SetCleanedOffset(h.Partition, o)
}

func (h replicaHost) ScheduleFileRemoval() { h.disk.retention.ScheduleFileRemoval(h.Partition) }

func (h replicaHost) IsMoving() bool { return h.disk.owner.activeMove(h.ID) != nil }

func (h replicaHost) IsCurrent() bool { return h.disk.owner.lookupOpen(h.ID) == h.replica }

// compactionFreeBytes is the disk space that compaction leaves free for other writers.
const compactionFreeBytes = 64 << 20

func (h replicaHost) HasSpace(ctx context.Context, bytes int64) bool {
	return h.disk.hasSpaceToCompact(ctx, bytes)
}

// hasSpaceToCompact reports whether the disk can hold a new segment in addition to the segments it will replace. If
// producers keep the disk at log.retention.disk.percent, the trimmer frees space for it. Without that, compacted
// topics would grow until they had displaced all topics with cleanup.policy=delete.
func (d *logDir) hasSpaceToCompact(ctx context.Context, bytes int64) bool {
	u, err := d.dir.Usage()
	if err != nil || d.dir.ReserveSpent() || u.Free-bytes < compactionFreeBytes {
		return false
	}
	return d.trimmer.Percent() == 0 || d.trimmer.IsStuck() || d.trimmer.AwaitSpace(ctx, bytes)
}

// CleanedEnd returns the offset up to which this node has compacted a partition, or 0.
func (r *Replicas) CleanedEnd(p model.Partition) model.Offset {
	if x := r.lookupOpen(p); x != nil && x.disk != nil {
		return max(0, x.disk.checkpoints.CleanedOffset(p))
	}
	return 0
}
