package replicas

import (
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// restore replays the journal into the logs, before anything else opens them, and then removes it.
func (j *journal) restore() (err error) {
	d := j.disk
	j.kept = true
	if j.rest, err = d.dir.ReadJournal(); err != nil {
		return err
	}
	all, syncAll := slices.Collect(maps.Keys(j.rest)), d.dir.SyncFor(len(j.rest))
	gained, errs := make([]int, len(all)), make([]error, len(all))
	sideBySide(d.owner.config.Load().RecoveryThreads, len(all), func(i int) {
		gained[i], errs[i] = j.restoreOne(all[i], j.rest[all[i]], syncAll == nil)
	})
	logs, bytes := 0, 0
	for i, of := range all {
		if errs[i] != nil {
			continue // Opening the log retries the restore and reports why it is offline.
		}
		if delete(j.rest, of); gained[i] > 0 {
			logs, bytes = logs+1, bytes+gained[i]
		}
	}
	if logs > 0 {
		d.owner.opts.Log.Info("records restored from the journal", "dir", d.dir.Path(), "logs", logs, "bytes", bytes)
	}
	if syncAll != nil {
		err = syncAll()
	}
	if err != nil || len(j.rest) > 0 {
		return err
	}
	j.kept, j.rest = false, nil
	return d.dir.RemoveJournal()
}

// owes reports whether a log has journal entries that startup could not restore.
func (j *journal) owes(p model.Partition, topic model.TopicID) bool {
	return j.rest[datadir.Journaled{Partition: p, TopicID: topic}] != nil
}

// restoreRest replays a log's remaining journal entries. An existing log must not be opened until this succeeds.
func (j *journal) restoreRest(p model.Partition) error {
	if len(j.rest) == 0 {
		return nil
	}
	id, _, err := j.disk.dir.TopicID(p.String())
	of := datadir.Journaled{Partition: p, TopicID: id}
	if gains := j.rest[of]; err == nil && gains != nil {
		_, err = j.restoreOne(of, gains, true)
	}
	if err != nil {
		return fmt.Errorf("restore from the journal: %w", err)
	}
	return nil
}

func (j *journal) restoreOne(of datadir.Journaled, gains []commitlog.Gain, sync bool) (bytes int, err error) {
	d, name := j.disk, of.Partition.String()
	if id, known, err := d.dir.TopicID(name); err != nil || !known || id != of.TopicID {
		return 0, err // If err is nil, the log was deleted or moved to another disk.
	}
	err = d.look(found{d, datadir.LogDir{Name: name, Partition: of.Partition}}, func(l *commitlog.Log) error {
		err := d.dir.Spend(func() error {
			n, err := l.Restore(gains)
			bytes += n
			return err
		})
		if err == nil && sync {
			err = l.Sync()
		}
		return err
	})
	return bytes, err
}
