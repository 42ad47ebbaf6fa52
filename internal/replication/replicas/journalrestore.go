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
func (j *journal) restore() error {
	d := j.disk
	j.incomplete = true
	contents, err := d.dir.ReadJournal()
	if err != nil {
		return err
	}
	j.unrestored = contents.Entries
	all, syncAll := slices.Collect(maps.Keys(j.unrestored)), d.dir.SyncFor(len(j.unrestored))
	newBytes, errs := make([]int, len(all)), make([]error, len(all))
	parallelFor(d.owner.config.Load().RecoveryThreads, len(all), func(i int) {
		newBytes[i], errs[i] = j.restoreOne(all[i], j.unrestored[all[i]], syncAll == nil)
	})
	logs, bytes := 0, 0
	for i, of := range all {
		if errs[i] != nil {
			continue // Opening the log retries the restore and reports why it is offline.
		}
		if delete(j.unrestored, of); newBytes[i] > 0 {
			logs, bytes = logs+1, bytes+newBytes[i]
		}
	}
	if logs > 0 {
		d.owner.opts.Log.Info("records restored from the journal", "dir", d.dir.Path(), "logs", logs, "bytes", bytes)
	}
	if syncAll != nil {
		err = syncAll()
	}
	if err != nil || len(j.unrestored) > 0 {
		return err
	}
	j.incomplete, j.unrestored = false, nil
	return d.dir.RemoveJournal()
}

// hasUnrestoredEntries reports whether a log has journal entries that startup could not restore.
func (j *journal) hasUnrestoredEntries(p model.Partition, topic model.TopicID) bool {
	return j.unrestored[datadir.JournalKey{Partition: p, TopicID: topic}] != nil
}

// restoreRemaining replays a log's remaining journal entries. An existing log must not be opened until this succeeds.
func (j *journal) restoreRemaining(p model.Partition) error {
	if len(j.unrestored) == 0 {
		return nil
	}
	id, _, err := j.disk.dir.TopicID(p.String())
	of := datadir.JournalKey{Partition: p, TopicID: id}
	if gains := j.unrestored[of]; err == nil && gains != nil {
		_, err = j.restoreOne(of, gains, true)
	}
	if err != nil {
		return fmt.Errorf("restore from the journal: %w", err)
	}
	return nil
}

func (j *journal) restoreOne(of datadir.JournalKey, gains []commitlog.JournalEntry, sync bool) (bytes int, err error) {
	d, name := j.disk, of.Partition.String()
	if id, known, err := d.dir.TopicID(name); err != nil || !known || id != of.TopicID {
		return 0, err // If err is nil, the log was deleted or moved to another disk.
	}
	err = d.withLog(foundLog{d, datadir.LogDir{Name: name, Partition: of.Partition}}, func(l *commitlog.Log) error {
		err := d.dir.WithReserve(func() error {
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
