package repair

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// ErrBadBackup reports that a directory is not a readable copy of the partition to repair.
var ErrBadBackup = errors.New("unusable backup")

// Repair repairs the damage that a scrub of the log has found, with records from fetch, which
// may be nil. It returns nil once a full scrub finds nothing.
func (o *OfflineLog) Repair(ctx context.Context, fetch func(context.Context, model.Offset, model.Offset) (commitlog.Replacement, error)) error {
	log := o.Log()
	// Each round restores at most one lost segment per gap, so many rounds may be needed.
	for before := ""; len(log.Damaged()) > 0; {
		state := fmt.Sprint(log.Damaged(), log.Segments())
		if state == before {
			return fmt.Errorf("cannot repair %s: %w", log.Damaged()[0].File(), log.Damaged()[0].Err)
		}
		before = state
		point, err := o.storeRecoveryPoint()
		if err != nil {
			return err
		}
		err = commitlog.NewRepairer(log).Repair(ctx, commitlog.RepairOptions{
			Fetch: fetch, RecoveryPoint: point, Compacted: log.RemovedEnd() > 0 || o.cleanedEnd(o.ID) > 0, Now: time.Now(),
		})
		if errors.Is(err, commitlog.ErrNotSealed) {
			err = o.Roll()
		}
		if err = errors.Join(err, commitlog.NewScrubber(log).Scrub(ctx, commitlog.ScrubOptions{})); err != nil {
			return err
		}
	}
	return nil
}

// cleanedEnd returns the log's entry in the cleaner checkpoint, or 0.
func (o *OfflineLog) cleanedEnd(p model.Partition) model.Offset {
	if o.data == nil {
		return 0
	}
	cleaned, _ := o.data.Checkpoint(datadir.CleanerFile) // Ignore a damaged checkpoint, as the cleaner does.
	return cleaned[p]
}

// RepairFromBackup is Repair with the records of another copy of the partition directory.
func (o *OfflineLog) RepairFromBackup(ctx context.Context, fsys vfs.FS, dir string) error {
	if err := sameTopic(fsys, o.Log().Dir(), dir); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrBadBackup, dir, err)
	}
	backup, err := commitlog.OpenReadOnly(fsys, dir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadBackup, err)
	}
	defer backup.Close()
	if err := commitlog.NewScrubber(backup).Scrub(ctx, commitlog.ScrubOptions{}); err != nil {
		return fmt.Errorf("%w: %w", ErrBadBackup, err)
	}
	ownRemoved, theirRemoved := o.Log().RemovedEnd(), backup.RemovedEnd()
	own, theirs := compaction{ownRemoved, max(ownRemoved, o.cleanedEnd(o.ID))}, compaction{theirRemoved, theirRemoved}
	return o.Repair(ctx, func(_ context.Context, from, to model.Offset) (commitlog.Replacement, error) {
		if lacksTombstones(theirs, own, from, to) || lacksTombstones(own, theirs, from, own.removedEnd) {
			return commitlog.Replacement{}, fmt.Errorf("offset %d: the backup could bring back keys that have been deleted and compacted away", from)
		}
		if from < o.cleanedEnd(o.ID) { // Lower the cleaner checkpoint, so that the restored records are compacted again.
			if err := o.writeCleanedOffset(from); err != nil {
				return commitlog.Replacement{}, err
			}
		}
		return commitlog.NewRepairer(backup).ReadReplacement(from, repairBytes)
	})
}

// sameTopic checks that two directories belong to the same partition, as far as their names and contents show.
func sameTopic(fsys vfs.FS, dir, backup string) error {
	assigned, _ := datadir.ParseLogDir(filepath.Base(dir))
	if theirs, listed := datadir.ParseLogDir(filepath.Base(backup)); !listed || theirs.Partition != assigned.Partition {
		return fmt.Errorf("want a directory named %s", filepath.Base(dir))
	}
	var ids []model.TopicID
	for _, d := range []string{dir, backup} {
		if b, err := vfs.ReadFile(fsys, filepath.Join(d, datadir.PartitionMetaFile), 1<<10); err == nil {
			if id, err := datadir.ParseTopicID(b); err == nil {
				ids = append(ids, id)
			}
		}
	}
	if len(ids) == 2 && ids[0] != ids[1] {
		return fmt.Errorf("it belongs to topic ID %s, not %s", ids[1], ids[0])
	}
	return nil
}
