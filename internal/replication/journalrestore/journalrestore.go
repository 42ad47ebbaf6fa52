// Package journalrestore replays a disk's journal at startup. A log gets its entries when it is opened as a partition, so that it
// is recovered and synced only once. The other logs are opened just for that purpose.
package journalrestore

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/model"
)

// Host is the log directory whose journal is replayed.
type Host interface {
	// Failure returns why the directory has failed, or nil.
	Failure() error
	RecoveryWorkers() int
	// Opened returns a partition if it is already open here, or nil.
	Opened(model.Partition) *partition.Partition
	TopicID(model.Partition) (_ model.TopicID, known bool, _ error)
	// LogOptions returns the options with which to recover an existing log.
	LogOptions(datadir.JournalKey) commitlog.Options
}

// Restore is the state of one directory's replay.
type Restore struct {
	dir  *datadir.Dir
	io   *disk.Disk
	host Host
	log  *slog.Logger
	// unrestored holds the entries that may not be durable in their logs. It is written only at startup.
	unrestored map[datadir.JournalKey]datadir.LogJournal
	// damage describes the damage that startup found in the journal, or is "". If it is set, any log may lack records.
	damage string
	// logs and bytes count what the logs lacked.
	logs, bytes atomic.Int64
}

// New returns a Restore that has not read the journal yet.
func New(dir *datadir.Dir, io *disk.Disk, host Host, log *slog.Logger) *Restore {
	return &Restore{dir: dir, io: io, host: host, log: log}
}

// Begin reads the journal, before anything opens a log. It restores the logs that are not assigned to this broker,
// because startup renames them. If the journal is damaged, it restores all logs.
func (j *Restore) Begin(assigned map[model.Partition]*metadata.Topic) error {
	// The journal counts as incomplete until every step has succeeded, so that an early return keeps its files.
	j.io.SetJournalIncomplete(true)
	contents, err := j.dir.ReadJournal()
	if err != nil {
		return err
	}
	j.unrestored = contents.Entries
	if contents.Damage != nil {
		if err := j.doubtAllLogs(contents.Damage); err != nil {
			return err
		}
	}
	keys := slices.DeleteFunc(j.keys(), func(k datadir.JournalKey) bool { return j.damage == "" && isAssigned(assigned, k) })
	syncAll := j.dir.SyncFor(len(keys))
	if j.restore(keys, syncAll == nil); syncAll == nil {
		return nil
	}
	return syncAll()
}

// Finish restores the assigned logs that startup has deferred or could not open. It removes the journal if all records
// are durable in their logs.
func (j *Restore) Finish(assigned map[model.Partition]*metadata.Topic) error {
	j.restore(slices.DeleteFunc(j.keys(), func(k datadir.JournalKey) bool { return !isAssigned(assigned, k) }), true)
	if logs := j.logs.Load(); logs > 0 {
		j.log.Info("records restored from the journal", "dir", j.dir.Path(), "logs", logs, "bytes", j.bytes.Load())
	}
	if len(j.unrestored) > 0 || j.host.Failure() != nil { // On a failed disk, a sync may falsely succeed.
		return nil
	}
	j.unrestored = nil
	j.io.SetJournalIncomplete(false)
	return j.dir.RemoveJournal()
}

func (j *Restore) keys() []datadir.JournalKey { return slices.Collect(maps.Keys(j.unrestored)) }

func isAssigned(assigned map[model.Partition]*metadata.Topic, k datadir.JournalKey) bool {
	t := assigned[k.Partition]
	return t != nil && t.ID == k.TopicID
}

// restore restores some logs and drops their entries. It keeps those of a log that fails, whose opening reports the error.
func (j *Restore) restore(keys []datadir.JournalKey, sync bool) {
	errs := make([]error, len(keys))
	parallel.For(j.host.RecoveryWorkers(), len(keys), func(i int) { errs[i] = j.restoreOne(keys[i], sync) })
	for i, k := range keys {
		if errs[i] == nil {
			delete(j.unrestored, k)
		}
	}
}

// doubtAllLogs handles a damaged journal. The lost entries may belong to any log, so it makes Begin open every log and
// set its [commitlog.Log.Doubt].
func (j *Restore) doubtAllLogs(damage error) error {
	j.log.Error("the journal is damaged, so logs may lack their newest records", "dir", j.dir.Path(), "err", damage)
	j.damage = damage.Error()
	logs, err := j.dir.Logs()
	for _, l := range logs {
		id, known, _ := j.dir.TopicID(l.Name) // A log without a readable topic id is not opened at all.
		if key := (datadir.JournalKey{Partition: l.Partition, TopicID: id}); l.Kind == datadir.Live && known && j.unrestored[key].Len() == 0 {
			j.unrestored[key] = datadir.LogJournal{}
		}
	}
	return err
}

// HasUnrestoredEntries reports whether a log has journal entries that may not be durable in its files.
func (j *Restore) HasUnrestoredEntries(p model.Partition, topic model.TopicID) bool {
	_, has := j.unrestored[datadir.JournalKey{Partition: p, TopicID: topic}]
	return has
}

// HasEntriesFrom reports whether one of those entries begins at or after an offset.
func (j *Restore) HasEntriesFrom(p model.Partition, topic model.TopicID, from model.Offset) bool {
	return j.unrestored[datadir.JournalKey{Partition: p, TopicID: topic}].HasEntriesFrom(from)
}

// RestoreRemaining replays a log's remaining journal entries. It must succeed before the log is opened without them.
func (j *Restore) RestoreRemaining(p model.Partition) error {
	if len(j.unrestored) == 0 {
		return nil
	}
	id, _, err := j.dir.TopicID(p.String())
	if err == nil && j.HasUnrestoredEntries(p, id) {
		err = j.restoreOne(datadir.JournalKey{Partition: p, TopicID: id}, true)
	}
	if err != nil {
		return fmt.Errorf("restore from the journal: %w", err)
	}
	return nil
}

// WithEntries adds a log's remaining journal entries to its options. The caller must sync the log after opening it.
func (j *Restore) WithEntries(o commitlog.Options, k datadir.JournalKey) commitlog.Options {
	entries, has := j.unrestored[k]
	if !has {
		return o
	}
	o.Journal = entries
	logEvent, uncounted := o.Events, int64(1)
	o.Doubt, o.Events = j.damage, func(e commitlog.Event) {
		if logEvent(e); e.Kind == commitlog.EventRestored {
			j.logs.Add(uncounted)
			j.bytes.Add(e.Bytes)
			uncounted = 0
		}
	}
	return o
}

func (j *Restore) restoreOne(k datadir.JournalKey, sync bool) error {
	p := k.Partition
	if x := j.host.Opened(p); x != nil {
		// The log has its entries. Startup has left nothing to sync, unless they filled a hole below the recovery point.
		err := x.Log().Sync()
		if err != nil {
			x.Fail(err)
		}
		return err
	}
	if id, known, err := j.host.TopicID(p); err != nil || !known || id != k.TopicID {
		return err // If err is nil, the log was deleted or moved to another disk.
	}
	return j.dir.WithLog(p.String(), j.WithEntries(j.host.LogOptions(k), k), func(l *commitlog.Log) error {
		if !sync {
			return nil
		}
		return l.Sync()
	})
}
