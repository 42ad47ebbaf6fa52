package replicas

import (
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// journalRestore replays a disk's journal at startup. Its fields are written only then.
type journalRestore struct {
	disk *disk
	// unrestored holds the entries that startup could not restore.
	unrestored map[datadir.JournalKey][]commitlog.JournalEntry
	// damage describes the damage that startup found in the journal, or is "". If it is set, any log may lack records.
	damage string
}

// restore replays the journal into the logs, before anything else opens them, and then removes it.
func (j *journalRestore) restore() error {
	d := j.disk
	// The journal counts as incomplete until every step has succeeded, so that an early return keeps its files.
	d.io.SetJournalIncomplete(true)
	contents, err := d.dir.ReadJournal()
	if err != nil {
		return err
	}
	j.unrestored = contents.Entries
	if contents.Damage != nil {
		if err := j.doubtAllLogs(contents.Damage); err != nil {
			return err
		}
	}
	all, syncAll := slices.Collect(maps.Keys(j.unrestored)), d.dir.SyncFor(len(j.unrestored))
	newBytes, errs := make([]int, len(all)), make([]error, len(all))
	parallelFor(d.recoveryWorkers(), len(all), func(i int) {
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
	// The restored records must be durable in their logs before the journal, their only other copy, is removed.
	if syncAll != nil {
		err = syncAll()
	}
	if err != nil || len(j.unrestored) > 0 {
		return err
	}
	j.unrestored = nil
	d.io.SetJournalIncomplete(false)
	return d.dir.RemoveJournal()
}

// doubtAllLogs handles a damaged journal. The lost entries may belong to any log, so it makes restore open every log and
// set its [commitlog.Log.Doubt].
func (j *journalRestore) doubtAllLogs(damage error) error {
	d := j.disk
	d.owner.opts.Log.Error("the journal is damaged, so logs may lack their newest records", "dir", d.dir.Path(), "err", damage)
	j.damage = damage.Error()
	logs, err := d.dir.Logs()
	for _, l := range logs {
		id, known, _ := d.dir.TopicID(l.Name) // A log without a readable topic id is not opened at all.
		if key := (datadir.JournalKey{Partition: l.Partition, TopicID: id}); l.Kind == datadir.Live && known && j.unrestored[key] == nil {
			j.unrestored[key] = []commitlog.JournalEntry{}
		}
	}
	return err
}

// hasUnrestoredEntries reports whether a log has journal entries that startup could not restore.
func (j *journalRestore) hasUnrestoredEntries(p model.Partition, topic model.TopicID) bool {
	return j.unrestored[datadir.JournalKey{Partition: p, TopicID: topic}] != nil
}

// restoreRemaining replays a log's remaining journal entries. An existing log must not be opened until this succeeds.
func (j *journalRestore) restoreRemaining(p model.Partition) error {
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

func (j *journalRestore) restoreOne(of datadir.JournalKey, gains []commitlog.JournalEntry, sync bool) (bytes int, err error) {
	d, name := j.disk, of.Partition.String()
	if id, known, err := d.topicID(of.Partition); err != nil || !known || id != of.TopicID {
		return 0, err // If err is nil, the log was deleted or moved to another disk.
	}
	o := d.logOptions(of.Partition, true)
	logEvent := o.Events
	o.Journal, o.Doubt, o.Events = gains, j.damage, func(e commitlog.Event) {
		if logEvent(e); e.Kind == commitlog.EventRestored {
			bytes += int(e.Bytes)
		}
	}
	err = d.withLogOptions(foundLog{d, datadir.LogDir{Name: name, Partition: of.Partition}}, o, func(l *commitlog.Log) error {
		if !sync {
			return nil
		}
		return l.Sync()
	})
	return bytes, err
}
