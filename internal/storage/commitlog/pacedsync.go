package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// maxParallelSyncs is how many logs FlushAll syncs at a time. Concurrent syncs share the flush of the disk's cache, and
// another commit if their logs have grown meanwhile. Each takes a thread.
const maxParallelSyncs = 16

const (
	// maxWriteOutRounds limits how often logs are written out again for what was appended during their previous writes.
	// Producers that wait for acknowledgements stop appending sooner, but others never do.
	maxWriteOutRounds = 4
	// minRoundBytes is the least of a log that is worth a write in such a round.
	minRoundBytes = iosched.Piece / 4
)

// FlushAll is [PendingSync.Flush] for several logs, and returns an error or nil for each. It writes the data of all logs
// before it syncs the first, so that they share one commit of the file system's metadata. Unlike a sync of the whole file
// system, it writes nothing of other logs.
func FlushAll(syncs []*PendingSync, p *Pacer) []error {
	errs := make([]error, len(syncs))
	for _, s := range syncs {
		s.announce(p)
	}
	for i, s := range syncs {
		errs[i] = s.writeOut(p)
	}
	if p.isSlowedByLiveIO() {
		WriteOutUntilQuiet(syncs, p)
	}
	p.Pause()
	var workers sync.WaitGroup
	for first := range min(len(syncs), maxParallelSyncs) {
		workers.Go(func() {
			for i := first; i < len(syncs); i += maxParallelSyncs {
				if errs[i] == nil { // The kernel reports a write error once, so one from writeOut fails the sync.
					errs[i] = syncs[i].Flush()
				}
			}
		})
	}
	workers.Wait()
	return errs
}

// WriteOutUntilQuiet hands the unsynced data of the syncs' logs to the disk, including what arrives meanwhile, because an fsync
// would write that all at once. A write error takes its log offline, which the sync then reports.
func WriteOutUntilQuiet(syncs []*PendingSync, p *Pacer) {
	previous := int64(math.MaxInt64)
	for range maxWriteOutRounds {
		var round []PendingSync
		var total int64
		for _, s := range syncs {
			now, err := s.log.BeginSync()
			if bytes := now.unwrittenBytes(); err == nil && bytes >= minRoundBytes && s.needsSegmentSync() {
				round, total = append(round, now), total+bytes
			}
		}
		isFallingBehind := total > max(previous, iosched.MaxWindow)
		if total < 2*iosched.Piece || isFallingBehind {
			return
		}
		for i := range round {
			round[i].announce(p)
		}
		for _, s := range round {
			_ = s.writeOutOrFail(p)
		}
		previous = total
	}
}

// needsSegmentSync reports whether any of the sync's data is not durable yet.
func (s *PendingSync) needsSegmentSync() (needed bool) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	s.each(func(t *syncTarget) { needed = needed || t.segment.synced < t.size })
	return needed
}

// announce tells a pacer what writeOut is going to write.
func (s *PendingSync) announce(p *Pacer) {
	s.each(func(t *syncTarget) { p.expect(s.unwritten(t).size()) })
}

func (s *PendingSync) unwrittenBytes() (bytes int64) {
	s.each(func(t *syncTarget) { bytes += s.unwritten(t).size() })
	return bytes
}

// unwritten returns the part of a segment that the sync covers and that has not been handed to the disk.
func (s *PendingSync) unwritten(t *syncTarget) extent {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return extent{min(max(t.segment.synced, t.segment.writtenOut), t.size), t.size}
}

// writeOut hands the data of the sync to the disk.
func (s *PendingSync) writeOut(p *Pacer) (err error) {
	s.each(func(t *syncTarget) {
		if err == nil {
			err = p.awaitDescriptor(func() error { return s.writeOutSegment(t, p) })
		}
	})
	return err
}

func (s *PendingSync) writeOutSegment(t *syncTarget, p *Pacer) error {
	l, e := s.log, s.unwritten(t)
	if e.size() == 0 {
		return nil
	}
	h, err := s.open(t)
	if h == nil || err != nil {
		return err
	}
	defer h.release()
	err = p.write(e, func(off, n int64, wait bool) error {
		return l.syncGuard.Do(func() error { return h.WriteOut(off, n, wait) })
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && s.generation == l.mu.generation {
		t.segment.writtenOut = max(t.segment.writtenOut, e.end)
	}
	return err
}

// WriteOut hands the log's unsynced data to the disk if that is at least a piece. A sync cannot be paced, because it writes all
// of a file at once, so callers leave it little to do. A write error takes the log offline.
func (l *Log) WriteOut(p *Pacer) error {
	s, err := l.BeginSync()
	if err != nil || s.unwrittenBytes() < iosched.Piece {
		return l.wrap("sync", err)
	}
	s.announce(p)
	return s.writeOutOrFail(p)
}

func (s *PendingSync) writeOutOrFail(p *Pacer) error {
	if err := s.writeOut(p); err != nil {
		return s.log.FinishSync(*s, err)
	}
	return nil
}

// SyncScheduled is [Log.Sync] for much data that no producer is waiting for.
func (l *Log) SyncScheduled(class iosched.Class) error {
	s, err := l.BeginSync()
	if err != nil {
		return l.wrap("sync", err)
	}
	return l.FinishSync(s, FlushAll([]*PendingSync{&s}, l.device.NewPacer(class))[0])
}

// FinishAllPaced is FinishAll for a disk on which producers are waiting. Like FlushAll, it takes each step for all logs
// before the next.
func FinishAllPaced(pendingPoints []*PendingRecoveryPoint, p *Pacer) (points []RecoveryPoint, errs []error) {
	points, errs = make([]RecoveryPoint, len(pendingPoints)), make([]error, len(pendingPoints))
	syncs := make([]*PendingSync, len(pendingPoints))
	for i, m := range pendingPoints {
		syncs[i], errs[i] = &m.sync, m.stage()
	}
	for i, m := range pendingPoints {
		errs[i] = cmp.Or(errs[i], m.eachMetadataFile(p, p.writeSmallFile))
	}
	syncErrs := FlushAll(syncs, p)
	for i, m := range pendingPoints {
		errs[i] = cmp.Or(syncErrs[i], errs[i], m.eachMetadataFile(p, vfs.File.Sync))
	}
	for i, m := range pendingPoints {
		if errs[i] == nil && m.staged.hasFiles() {
			errs[i] = m.renameStaged()
		}
	}
	for i, m := range pendingPoints {
		if errs[i] == nil && m.staged.hasFiles() {
			errs[i] = m.log.wrap("recovery point", m.log.fs.SyncDir(m.log.dir))
		}
		points[i], errs[i] = m.finishSynced(syncErrs[i], errs[i])
	}
	return points, errs
}

// eachMetadataFile calls do for the changed indexes and the staged files, unless they were removed meanwhile.
func (m *PendingRecoveryPoint) eachMetadataFile(p *Pacer, do func(vfs.File) error) (err error) {
	l := m.log
	visit := func(path string) error {
		f, err := l.fs.OpenWrite(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return errors.Join(do(f), f.Close())
	}
	for _, path := range m.indexes {
		if err := p.awaitDescriptor(func() error { return visit(path) }); err != nil {
			return l.wrap("recovery point", l.fail(fmt.Errorf("index: %w", err)))
		}
	}
	if m.staged.epochs != nil {
		err = visit(l.epochFile() + ".tmp")
	}
	if err == nil && m.staged.snapshot {
		err = visit(m.snapshotFile() + ".tmp")
	}
	return l.wrap("recovery point", err)
}

// UnsyncedBytes returns how many bytes a sync would have to write.
func (l *Log) UnsyncedBytes() (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.mu.segments) {
		if s.size > 0 && s.synced == s.size {
			break // Segments are synced in order.
		}
		bytes += s.size - s.synced
	}
	return bytes
}
