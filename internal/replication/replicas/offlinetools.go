package replicas

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrNoLog says that a directory is not the log of a partition.
var ErrNoLog = errors.New("replicas: not the log of a partition")

// Offline is a partition log, written by Barnabas or Kafka, opened for maintenance while no broker uses it.
type Offline struct {
	*partition.Partition
	// data is nil for a log outside any data directory, such as a copy.
	data     *datadir.Dir
	recovery datadir.Recovery
}

// OpenOffline opens a partition directory and locks its data directory. It returns vfs.ErrLocked if a broker holds
// the lock, and ErrNoLog if dir is not a log. It runs crash recovery as at startup. c is the topic configuration.
func OpenOffline(fsys vfs.FS, dir string, c *config.Topic) (*Offline, error) {
	return openOffline(fsys, dir, c, false)
}

// OpenForRepair is OpenOffline, but a log that has no recovery point, such as a copy outside
// its data directory, is taken as it is. Recovery would cut it off at the first damaged batch.
func OpenForRepair(fsys vfs.FS, dir string, c *config.Topic) (*Offline, error) {
	return openOffline(fsys, dir, c, true)
}

func openOffline(fsys vfs.FS, dir string, c *config.Topic, asIs bool) (*Offline, error) {
	name, ok := datadir.ParseLogDir(filepath.Base(dir))
	if info, err := fsys.Stat(dir); err != nil {
		return nil, err
	} else if !ok || name.Kind != datadir.Live || !info.Dir {
		return nil, fmt.Errorf("%w: %s", ErrNoLog, dir)
	}
	o := &Offline{recovery: datadir.Recovery{}}
	var err error
	if o.data, err = datadir.OpenAsIs(fsys, filepath.Dir(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if o.data != nil {
		if o.recovery, err = o.data.PeekRecovery(); err != nil {
			return nil, errors.Join(err, o.data.Close())
		}
	}
	if err := o.open(fsys, dir, name.Partition, c, asIs); err != nil {
		return nil, errors.Join(err, o.release())
	}
	return o, nil
}

// open opens the log as the only replica of its partition, so everything synced is committed.
func (o *Offline) open(fsys vfs.FS, dir string, p model.Partition, c *config.Topic, asIs bool) (err error) {
	log := o.recovery.Options(p, commitlog.Options{CleanedTo: o.cleanedEnd(p)})
	log.Clean = log.Clean || asIs
	o.Partition, err = partition.Open(partition.Options{
		FS: fsys, Dir: dir, ID: p, Self: 0, Log: log, Config: c, ProducerExpiry: time.Hour,
	})
	if err != nil {
		return err
	}
	s, err := o.BeginSync()
	if err != nil {
		return errors.Join(err, o.Partition.Close())
	}
	o.Synced(s, s.Flush())
	o.Assign(isr.Assignment{Leader: 0, Members: []model.NodeID{0}, Replicas: []model.NodeID{0}})
	return o.Err()
}

func (o *Offline) release() error {
	if o.data == nil {
		return nil
	}
	return o.data.Close()
}

// Close deletes replaced files, closes the log and unlocks the data directory.
func (o *Offline) Close() error {
	_, err := o.Log().DeleteExpired(time.Now(), 0)
	return errors.Join(err, o.Partition.Close(), o.release())
}

// Compact rolls the log and compacts it up to the high watermark or the first open transaction, in as many passes
// as the offset map requires. It returns their totals.
func (o *Offline) Compact(ctx context.Context, now time.Time, t partition.CleanTools) (sum commitlog.Cleaned, passes int, err error) {
	if err := o.Roll(); err != nil {
		return sum, 0, err
	}
	mark, err := o.mark()
	if err != nil {
		return sum, 0, err
	}
	mark.Segment = min(mark.Segment, o.committed())
	for from := model.NoOffset; ; passes++ {
		d, ok, err := o.Dirt(now, from, mark)
		if err != nil || !ok {
			return sum, passes, errors.Join(err, o.Err())
		}
		if sum.End = d.From; d.From >= d.Limit {
			return sum, passes, nil
		}
		done, err := o.Clean(ctx, now, d, mark, t)
		add(&sum, done)
		if err == nil {
			err = o.keepCleaned(done.End)
		}
		if err != nil {
			return sum, passes, err
		}
		if from = done.End; done.End <= d.From {
			return sum, passes, fmt.Errorf("replicas: compaction of %s does not get beyond offset %d", o.ID, from)
		}
	}
}

func add(sum *commitlog.Cleaned, done commitlog.Cleaned) {
	sum.BytesIndexed += done.BytesIndexed
	sum.BytesRead += done.BytesRead
	sum.BytesWritten += done.BytesWritten
	sum.RecordsRead += done.RecordsRead
	sum.RecordsKept += done.RecordsKept
	sum.Keyless += done.Keyless
	sum.Replaced += done.Replaced
	sum.Freed += done.Freed
}

// committed returns the known high watermark. In a Kafka cluster the log may end with records that its followers
// never received.
func (o *Offline) committed() model.Offset {
	if o.data == nil {
		return o.Log().End()
	}
	return o.recovery.HighWatermarks[o.ID]
}

// mark takes a recovery point and stores it if the directory has Barnabas recovery points. A directory last written
// by Kafka has none, and Kafka's checkpoints remain authoritative.
func (o *Offline) mark() (commitlog.Mark, error) {
	m, err := o.BeginMark()
	if err != nil {
		return commitlog.Mark{}, err
	}
	mark, err := m.Finish()
	if err != nil {
		return mark, err
	}
	return mark, o.keep(mark)
}

func (o *Offline) keep(m commitlog.Mark) error {
	if o.data == nil || !o.recovery.Known {
		return nil
	}
	o.recovery.Marks[o.ID] = m
	return o.data.WriteMarks(o.recovery.Marks, o.recovery.Clean)
}

// keepCleaned stores where a compaction pass ended.
func (o *Offline) keepCleaned(end model.Offset) error {
	if o.data == nil {
		return nil
	}
	offsets, err := o.data.Checkpoint(datadir.CleanerFile)
	if err != nil {
		offsets = datadir.Offsets{} // An unreadable checkpoint is ignored anyway.
	}
	offsets[o.ID] = end
	return o.data.WriteCheckpoint(datadir.CleanerFile, offsets)
}

// Reindex rebuilds all indexes of the log.
func (o *Offline) Reindex(ctx context.Context, progress func(bytes int)) (commitlog.Reindexed, error) {
	m, err := o.BeginMark()
	if err != nil {
		return commitlog.Reindexed{}, err
	}
	mark, err := m.Finish()
	if err != nil {
		return commitlog.Reindexed{}, err
	}
	// Until the next recovery point, nothing may vouch for the last segment, whose index is about to change.
	weak := commitlog.Mark{
		Offset: mark.Segment, Segment: mark.Segment, Start: mark.Start, MaxTimestamp: record.NoTimestamp,
		Producers: true, Generation: mark.Generation,
	}
	if err := o.keep(weak); err != nil {
		return commitlog.Reindexed{}, err
	}
	done, err := o.Partition.Reindex(ctx, progress)
	if err != nil {
		return done, err
	}
	_, err = o.mark()
	return done, err
}
