package commitlog

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// maxParallelSyncs is how many logs are synced at a time. Concurrent syncs share the flush of the disk's cache, and
// another commit if their logs have grown meanwhile. Each takes a thread.
const maxParallelSyncs = 16

// FlushAll is [PendingSync.Flush] for several logs, and returns an error or nil for each. It writes the data of all logs
// before it syncs the first, so that they share one commit of the file system's metadata. Unlike a sync of the whole file
// system, it writes nothing of other logs.
func FlushAll(syncs []*PendingSync, p *device.Pacer) []error {
	errs := writeOutAll(syncs, p)
	syncInParallel(errs, func(i int) error { return syncs[i].Flush() })
	return errs
}

// writeOutAll hands the data of the syncs to the disk, and ends the pacer's turn.
func writeOutAll(syncs []*PendingSync, p *device.Pacer) []error {
	errs := make([]error, len(syncs))
	for _, s := range syncs {
		s.announce(p)
	}
	for i, s := range syncs {
		errs[i] = s.writeOut(p)
	}
	if p.Class() == iosched.Background { // No acknowledgement waits for it.
		WriteOutUntilQuiet(syncs, p)
	}
	p.Pause()
	return errs
}

// syncInParallel replaces each nil error with the result of a sync. The kernel reports a write error once, so a sync that
// follows one would falsely succeed.
func syncInParallel(errs []error, flush func(i int) error) {
	parallel.For(maxParallelSyncs, len(errs), func(i int) {
		if errs[i] == nil {
			errs[i] = flush(i)
		}
	})
}

// WriteOutUntilQuiet hands the unsynced data of the syncs' logs to the disk, including what arrives meanwhile, because an fsync
// would write that all at once. A write error takes its log offline, which the sync then reports.
func WriteOutUntilQuiet(syncs []*PendingSync, p *device.Pacer) {
	const minRoundBytes = iosched.Piece / 4 // Less of a log is not worth a write.
	var earlier []int64
	for {
		var round []PendingSync
		var total int64
		for _, s := range syncs {
			now, err := s.log.BeginSync()
			if bytes := now.unwrittenBytes(); err == nil && bytes >= minRoundBytes && s.needsSegmentSync() {
				round, total = append(round, now), total+bytes
			}
		}
		if !p.WritesAgain(earlier, total) {
			return
		}
		for i := range round {
			round[i].announce(p)
		}
		for _, s := range round {
			_ = s.writeOutOrFail(p)
		}
		earlier = append(earlier, total)
	}
}

// needsSegmentSync reports whether any of the sync's data is not durable yet.
func (s *PendingSync) needsSegmentSync() (needed bool) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	s.each(func(t syncTarget) { needed = needed || t.segment.synced < t.size })
	return needed
}

// announce tells a pacer what writeOut is going to write.
func (s *PendingSync) announce(p *device.Pacer) {
	s.each(func(t syncTarget) { p.Expect(s.unwritten(t).size()) })
}

func (s *PendingSync) unwrittenBytes() (bytes int64) {
	s.each(func(t syncTarget) { bytes += s.unwritten(t).size() })
	return bytes
}

// unwritten returns the part of a segment that the sync covers and that has not been handed to the disk.
func (s *PendingSync) unwritten(t syncTarget) extent {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return extent{min(max(t.segment.synced, t.segment.writtenOut), t.size), t.size}
}

// writeOut hands the data of the sync to the disk.
func (s *PendingSync) writeOut(p *device.Pacer) error {
	return s.eachFile(p, func(t syncTarget) error { return s.writeOutSegment(t, p) })
}

func (s *PendingSync) writeOutSegment(t syncTarget, p *device.Pacer) error {
	l, e := s.log, s.unwritten(t)
	if e.size() == 0 {
		return nil
	}
	h, err := s.open(t)
	if h == nil || err != nil {
		return err
	}
	defer h.release()
	err = p.Write(e.position, e.end, func(off, n int64, wait bool) error {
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
func (l *Log) WriteOut(p *device.Pacer) error {
	s, err := l.BeginSync()
	if err != nil || s.unwrittenBytes() < iosched.Piece {
		return l.wrap("sync", err)
	}
	s.announce(p)
	return s.writeOutOrFail(p)
}

func (s *PendingSync) writeOutOrFail(p *device.Pacer) error {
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
