package storelog

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Options configures storage. With the zero value, everything is retained, and a record counts as stored once it
// would survive a process crash.
type Options struct {
	FS vfs.FS // Nil means the operating system's file system.
	// Sync makes records durable before they count as stored: then they survive a
	// power failure.
	Sync bool
	// SegmentBytes is the size of a segment; 0 means 64 MiB.
	SegmentBytes int64
	// Age and Bytes, if nonzero, are the retention time and size per partition.
	Age   time.Duration
	Bytes int64
	// DiskPercent, if nonzero, limits file system usage. Above it, the oldest segments across all partitions are
	// deleted.
	DiskPercent int
	Now         func() time.Time // Nil means time.Now.
	Log         *slog.Logger     // Nil: nothing is logged.
}

func (o *Options) setDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 64 << 20
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
}

// Logs is a directory of partitions. Its methods are safe for concurrent use, except that Append and Maintain each
// allow only one goroutine.
type Logs struct {
	opts     Options
	dir      *datadir.Dir
	manifest *commitlog.Log
	mu       struct {
		lockorder.RWMutex[lockorder.Store]
		parts    []*Partition // Indexed by partition number.
		known    map[rfc46.Partition]*Partition
		watchers []func(*Partition)
	}
	appender    appender
	maintenance maintenance
	diskLimit   diskLimit
	stat        struct{ records, bytes, syncs, rejected, dropped atomic.Uint64 }
}

// Partition is the log of the records that one producer published on one topic.
type Partition struct {
	rfc46.Partition
	// Number permanently identifies the partition in this directory.
	Number int

	name   model.Partition
	log    atomic.Pointer[commitlog.Log] // Nil before the first record.
	stored atomic.Int64                  // Records below this offset are stored.
	used   atomic.Bool                   // Set if used since the last sweep.
	due    time.Time                     // Next retention check; owned by Maintain.
}

// Start returns the log start offset.
func (p *Partition) Start() uint64 {
	if l := p.log.Load(); l != nil {
		return uint64(l.Start())
	}
	return 0
}

// End returns one past the last stored sequence number.
func (p *Partition) End() uint64 { return uint64(p.stored.Load()) }

// Bytes returns the total size of the partition's segments.
func (p *Partition) Bytes() int64 {
	if l := p.log.Load(); l != nil {
		return l.Size()
	}
	return 0
}

// ErrManifest reports a manifest that is corrupt or does not match the log directories.
var ErrManifest = errors.New("storelog: the list of partitions is damaged")

// Open locks a directory, creating it if needed, and recovers its logs. Recovered records are as durable as
// Options.Sync requires.
func Open(path string, o Options) (*Logs, error) {
	o.setDefaults()
	dir, err := datadir.Open(o.FS, path, datadir.Identity{Node: model.NoNode, Store: true}, rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("storelog: %w", err)
	}
	if !dir.HasReserve() {
		o.Log.Warn(datadir.NoReserveWarning, "dir", path)
	}
	l := &Logs{opts: o, dir: dir}
	l.mu.known = map[rfc46.Partition]*Partition{}
	l.appender.init()
	l.maintenance.init()
	l.diskLimit.holders = map[*Partition]struct{}{}
	if err := l.recover(); err != nil {
		return nil, errors.Join(err, l.closeLogs(), dir.Close())
	}
	return l, nil
}

func (l *Logs) recover() error {
	r, err := l.dir.TakeRecovery()
	if err != nil {
		return fmt.Errorf("storelog: %w", err)
	}
	l.maintenance.recoveryPoints = datadir.RecoveryPoints{}
	if r.HasPoints {
		maps.Copy(l.maintenance.recoveryPoints, r.Points)
	}
	if err := l.openManifest(&r); err != nil {
		return fmt.Errorf("storelog: %w", err)
	}
	if err := l.openAll(&r); err != nil {
		return fmt.Errorf("storelog: %w", err)
	}
	if err := l.dropOrphanedRecoveryPoints(); err != nil {
		return fmt.Errorf("storelog: %w", err)
	}
	return l.syncRecovered()
}

// openAll opens the logs, a few at a time.
func (l *Logs) openAll(r *datadir.Recovery) error {
	todo := make(chan *Partition)
	var failed atomic.Pointer[error]
	var running sync.WaitGroup
	for range 2 * runtime.GOMAXPROCS(0) {
		running.Go(func() {
			for p := range todo {
				if err := l.reopen(p, r); err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	for _, p := range l.mu.parts {
		if failed.Load() != nil {
			break
		}
		todo <- p
	}
	close(todo)
	running.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

// reopen opens a partition's log if it exists. A missing log is not an error: it may never have been created, or may
// have been lost before any of its records counted as stored.
func (l *Logs) reopen(p *Partition, r *datadir.Recovery) error {
	dir := l.dir.LogPath(p.name.String())
	if _, err := l.opts.FS.Stat(dir); isMissing(err) {
		return nil
	} else if err != nil {
		return err
	}
	log, err := l.openExisting(dir, r.Options(p.name, l.options()))
	if err != nil {
		return err
	}
	log.Idle()
	log.Idle() // Idle keeps files open that were used since the previous call, so call it twice.
	p.log.Store(log)
	p.stored.Store(int64(log.End()))
	return nil
}

// openExisting opens a log, and forgets any loss, which matters only for leader elections.
func (l *Logs) openExisting(dir string, o commitlog.Options) (*commitlog.Log, error) {
	log, err := commitlog.Open(l.opts.FS, dir, o)
	if err != nil {
		return nil, err
	}
	if err := log.ClearLoss(); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return log, nil
}

func (l *Logs) options() commitlog.Options {
	o := commitlog.Options{SegmentBytes: l.opts.SegmentBytes, Events: l.logEvent}
	if l.opts.Age > 0 {
		// Otherwise a low-volume partition would keep its records for a week.
		o.SegmentAge = max(l.opts.Age/8, time.Minute)
	}
	return o
}

// logEvent logs commit log events.
func (l *Logs) logEvent(e commitlog.Event) {
	level := slog.LevelDebug
	switch e.Kind {
	case commitlog.EventTornTail, commitlog.EventDropped, commitlog.EventSyncedDataLost:
		level = slog.LevelWarn
	case commitlog.EventOffline:
		level = slog.LevelError
	}
	l.opts.Log.Log(context.Background(), level, string(e.Kind), "dir", filepath.Base(e.Dir), "offset", e.Offset, "bytes", e.Bytes, "err", e.Err)
}

// syncRecovered syncs data that an earlier process wrote but did not sync.
func (l *Logs) syncRecovered() error {
	if !l.opts.Sync {
		return nil
	}
	var dirty []*Partition
	for _, p := range l.mu.parts {
		if log := p.log.Load(); log != nil && log.SyncedEnd() < log.End() {
			dirty = append(dirty, p)
		}
	}
	if err := l.dir.SyncEntries(); err != nil {
		return err
	}
	if err := l.dir.SyncAhead(len(dirty)); err != nil {
		return err
	}
	return errors.Join(l.sync(dirty)...)
}

// Directory returns the directory's permanent ID.
func (l *Logs) Directory() model.UUID { return l.dir.Meta().Directory }

// Partitions returns all partitions, indexed by number. The slice only grows.
func (l *Logs) Partitions() []*Partition {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.parts[:len(l.mu.parts):len(l.mu.parts)]
}

// Partition returns the partition with the given number, which must exist.
func (l *Logs) Partition(number int) *Partition {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.parts[number]
}

// Log returns the partition's log, or nil if it never had records. Callers may only read it, up to the partition's
// End.
func (l *Logs) Log(p *Partition) *commitlog.Log {
	l.touch(p)
	return p.log.Load()
}

// Watch registers f to be called when a partition gains records or its log start offset moves. The goroutine that
// made the change calls f without holding the Logs lock.
func (l *Logs) Watch(f func(*Partition)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.watchers = append(l.mu.watchers, f)
}

func (l *Logs) changed(p *Partition) {
	l.mu.RLock()
	watchers := l.mu.watchers
	l.mu.RUnlock()
	for _, f := range watchers {
		f(p)
	}
}

// Close syncs the logs, checkpoints their recovery points and releases the directory. Append and Maintain must have
// returned.
func (l *Logs) Close() error {
	l.sweep()
	err := l.checkpoint()
	err = errors.Join(err, l.closeLogs())
	if err == nil {
		err = l.dir.WriteCleanShutdown(-1)
	}
	return errors.Join(err, l.dir.Close())
}

func (l *Logs) closeLogs() error {
	var errs []error
	for _, p := range l.Partitions() {
		if log := p.log.Load(); log != nil {
			errs = append(errs, log.Close())
		}
	}
	if l.manifest != nil {
		errs = append(errs, l.manifest.Close())
	}
	return errors.Join(errs...)
}

// Stats are counts since Open.
type Stats struct {
	Records, Bytes uint64 // The records appended, and the total size of their contents.
	Syncs          uint64 // Group syncs.
	Rejected       uint64 // Records that could not be appended.
	Dropped        uint64 // Segments that retention deleted.
	Full           bool   // The disk is full or nearly full, so records are rejected.
}

// Stats returns the counters.
func (l *Logs) Stats() Stats {
	s := &l.stat
	return Stats{s.records.Load(), s.bytes.Load(), s.syncs.Load(), s.rejected.Load(), s.dropped.Load(), l.dir.ReserveSpent()}
}
