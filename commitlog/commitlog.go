// Package commitlog is the broker's storage engine as a library: an append-only log of records in one directory,
// without a broker or a network. Its segment and index files have Kafka's format.
//
// Records get consecutive offsets from 0. An appended record is readable at once, and durable after [Log.Sync] or
// [Log.Close]. After a crash, [Open] keeps all synced records, and those after them up to the first incomplete one.
// Reads verify checksums.
package commitlog

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"path/filepath"
	"sync"
	"time"

	storage "github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

type (
	// Record is a key, a value and headers, with an offset and a timestamp in milliseconds since 1970.
	Record = record.Record
	// Offset is the position of a record in the log.
	Offset = model.Offset
)

// Errors of a [Log], for [errors.Is]. All others come from the file system.
var (
	// ErrClosed is returned after Close.
	ErrClosed = storage.ErrClosed
	// ErrOutOfRange means that an offset is outside the log.
	ErrOutOfRange = storage.ErrOutOfRange
	// ErrTooLarge means that the records of one Append exceed [Options.SegmentBytes].
	ErrTooLarge = storage.ErrTooLarge
	// ErrDamaged means that stored records are corrupt or missing.
	ErrDamaged = storage.ErrDamaged
	// ErrOffline means that a failed write or sync left the state of the disk unknown. Close and reopen the log.
	ErrOffline = storage.ErrOffline
	// ErrLocked means that the directory is already open.
	ErrLocked = errors.New("commitlog: the directory is in use")
)

const (
	// maxOpenFiles leaves the process's file descriptors to the program, however many segments a reader visits.
	maxOpenFiles = 64
	// readAheadBytes is how much Records reads at a time.
	readAheadBytes = 256 << 10
)

// Options configure a [Log]. The zero value is usable.
type Options struct {
	// SegmentBytes is the maximum size of a segment file (segment.bytes), below 2 GiB; 0 means 1 GiB. Disk space is
	// freed in whole segments.
	SegmentBytes int64
}

// Log is an open log. It is safe for concurrent use, and has no goroutine.
type Log struct {
	fs   vfs.FS
	dir  string
	log  *storage.Log
	lock io.Closer

	// write serializes all changes, and is taken before removal.
	write struct {
		sync.Mutex
		closed       bool
		checkpointed Offset // The base offset of the segment that was active at the last checkpoint.
	}
	// removal keeps reads from overlapping a truncation, which replaces the bytes that they refer to.
	removal sync.RWMutex
}

// Open opens the log in a directory, creating both if necessary, and recovers it after a crash. It locks the
// directory until Close. If records before the last checkpoint are missing, the error wraps [ErrDamaged]. Close,
// Truncate, DeleteBefore and the first Sync of each segment write a checkpoint. Later corruption looks like a torn
// write, and the log is truncated there. Do not open a directory that a broker is using.
func Open(dir string, o Options) (*Log, error) { return open(vfs.OS{}, dir, o) }

func open(fs vfs.FS, dir string, o Options) (*Log, error) {
	if dir == "" {
		return nil, errors.New("commitlog: the directory name is empty")
	}
	if o.SegmentBytes < 0 || o.SegmentBytes > math.MaxInt32 {
		return nil, fmt.Errorf("commitlog: SegmentBytes is %d: want 0 to %d", o.SegmentBytes, math.MaxInt32)
	}
	l := &Log{fs: fs, dir: filepath.Clean(dir)}
	err := createDir(fs, l.dir)
	if err == nil {
		l.lock, err = fs.Lock(filepath.Join(l.dir, ".lock"))
	}
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%w: %s", ErrLocked, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("commitlog: open %s: %w", dir, err)
	}
	if err := l.recover(o); err != nil {
		return nil, errors.Join(err, l.lock.Close())
	}
	return l, nil
}

// createDir creates a directory and its missing parents so that they survive a power failure.
func createDir(fs vfs.FS, dir string) error {
	parent := filepath.Dir(dir)
	if _, err := fs.Stat(dir); err == nil || parent == dir {
		return nil
	}
	if err := createDir(fs, parent); err != nil {
		return err
	}
	if err := fs.MkdirAll(dir); err != nil {
		return err
	}
	return fs.SyncDir(parent)
}

// recover opens the segments, and verifies what was written since the last checkpoint.
func (l *Log) recover(o Options) error {
	point, err := l.readCheckpoint()
	if err != nil {
		return err
	}
	l.log, err = storage.Open(storage.NewFiles(l.fs, maxOpenFiles), l.dir, storage.Options{
		SegmentBytes:  o.SegmentBytes,
		SegmentAge:    math.MaxInt64, // Only the size rolls a segment, whatever timestamps the caller sets.
		RecoveryPoint: point,
	})
	if err != nil {
		return err
	}
	if l.log.Lost() && !point.IsZero() {
		err := fmt.Errorf("%w: synced records before offset %d are missing; to accept the loss, delete %s", ErrDamaged, point.Offset, l.checkpointPath())
		return errors.Join(err, l.log.Close())
	}
	// Recovery may have changed the files that the old checkpoint describes.
	if err := errors.Join(l.log.ClearLoss(), l.checkpointLocked()); err != nil {
		return errors.Join(err, l.log.Close())
	}
	return nil
}

// Start returns the log start offset, which is that of the first record.
func (l *Log) Start() Offset { return l.log.Start() }

// End returns the log end offset, which the next record gets.
func (l *Log) End() Offset { return l.log.End() }

// Append writes records at the end of the log, and returns the offset of the first. It ignores their Offset, and
// stores the current time for a Timestamp of 0. After an error, such as a full disk, none of them is in the log. A
// crash before the next Sync may keep only the first few.
func (l *Log) Append(records ...Record) (first Offset, err error) {
	now := time.Now()
	var batches []byte
	builder := record.NewBuilder(record.BuilderOptions{})
	for _, r := range records { // Each record is a batch of its own, so that Truncate can cut at any offset.
		if r.Timestamp == 0 {
			r.Timestamp = now.UnixMilli()
		}
		builder.Reset(record.BuilderOptions{})
		if err = builder.Add(r); err == nil {
			batches, _, err = builder.Build(batches)
		}
		if err != nil {
			return model.NoOffset, fmt.Errorf("commitlog: append: %w", err)
		}
	}
	l.write.Lock()
	defer l.write.Unlock()
	if len(records) == 0 {
		return l.log.End(), l.log.Err()
	}
	if first, _, err = l.log.Append(batches, 0, now); err != nil {
		return model.NoOffset, err
	}
	return first, nil
}

// Sync makes all appended records durable.
func (l *Log) Sync() error {
	l.write.Lock()
	defer l.write.Unlock()
	if l.log.ActiveBase() != l.write.checkpointed { // One checkpoint for each segment bounds the recovery after a crash.
		return l.checkpointLocked()
	}
	return l.log.Sync()
}

// Read returns the record at an offset. The caller owns it.
func (l *Log) Read(offset Offset) (Record, error) {
	records, _, err := l.read(offset, 1)
	if err != nil {
		return Record{}, err
	}
	if len(records) == 0 || records[0].Offset != offset {
		return Record{}, fmt.Errorf("%w: there is no record at %d", ErrOutOfRange, offset)
	}
	return records[0], nil
}

// Records iterates from an offset until it reaches the end of the log, or yields an error. The caller owns the
// records. The loop may change the log, but may still get records that were read ahead before a Truncate.
func (l *Log) Records(from Offset) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for offset := from; ; {
			records, next, err := l.read(offset, readAheadBytes)
			if errors.Is(err, ErrDamaged) { // The records before the damage are still readable.
				records, next, err = l.read(offset, 1)
			}
			if err != nil {
				yield(Record{}, err)
				return
			}
			for _, r := range records {
				if !yield(r, nil) {
					return
				}
			}
			if next == offset {
				return
			}
			offset = next
		}
	}
}

// read returns about maxBytes of records, at least one if there is any, and the offset at which to continue.
func (l *Log) read(from Offset, maxBytes int) (records []Record, next Offset, err error) {
	l.removal.RLock()
	defer l.removal.RUnlock()
	view, err := l.log.ReadVerified(from, l.log.End(), maxBytes, true)
	if err != nil {
		return nil, from, err
	}
	defer view.Close()
	data, err := view.Bytes(nil)
	if err != nil {
		return nil, from, err
	}
	for len(data) > 0 {
		var batch record.Batch
		if batch, data, err = record.Next(data); err != nil {
			return nil, from, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		for r, err := range batch.Records(0) {
			if err != nil {
				return nil, from, fmt.Errorf("%w: %w", ErrDamaged, err)
			}
			if r.Offset >= from {
				records = append(records, r)
			}
		}
	}
	return records, view.End(), nil
}

// Truncate durably removes the records from an offset on, so that the next record gets that offset. It must be
// between Start and End.
func (l *Log) Truncate(end Offset) error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.checkRange(end); err != nil {
		return err
	}
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.log.Truncate(end, storage.ReasonRequest); err != nil {
		return err
	}
	return l.checkpointLocked()
}

// DeleteBefore durably advances Start to an offset between Start and End, and deletes the segments that hold only
// earlier records.
func (l *Log) DeleteBefore(start Offset) error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.checkRange(start); err != nil {
		return err
	}
	if err := l.log.SetStart(start); err != nil {
		return err
	}
	if err := l.checkpointLocked(); err != nil {
		return err
	}
	now := time.Now()
	if _, err := l.log.Retain(now, storage.Retention{Limit: start}); err != nil {
		return err
	}
	_, err := l.log.DeleteExpired(now, 0)
	return err
}

func (l *Log) checkRange(offset Offset) error {
	if err := l.log.Err(); err != nil {
		return err
	}
	if start, end := l.Start(), l.End(); offset < start || offset > end {
		return fmt.Errorf("%w: %d is not between %d and %d", ErrOutOfRange, offset, start, end)
	}
	return nil
}

// Close syncs the log, closes its files and unlocks the directory. Further calls return nil.
func (l *Log) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	if l.write.closed {
		return nil
	}
	l.write.closed = true
	l.removal.Lock()
	defer l.removal.Unlock()
	return errors.Join(l.checkpointLocked(), l.log.Close(), l.lock.Close())
}
