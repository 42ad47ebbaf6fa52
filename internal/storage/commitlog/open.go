package commitlog

import (
	"cmp"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Open opens an existing directory and recovers the data written since the recovery point. If the recovery point
// matches the file sizes, only the directory listing and the state are read. Damage does not make Open fail: see
// [Log.Damaged], [Log.Lost] and [Log.Doubt].
func Open(fs vfs.FS, dir string, opts Options) (*Log, error) {
	opts.setDefaults()
	l := &Log{fs: fs, dir: dir, opts: opts, cleanedAtOpen: max(0, opts.CleanedTo)}
	l.files, _ = fs.(*Files)
	l.opts.Journal, l.mu.unconfirmed = nil, model.NoOffset
	if err := l.open(opts.Journal); err != nil {
		for _, s := range l.mu.segments {
			s.closeLocked() // The log is not shared yet, so no lock is needed.
		}
		return nil, l.wrap("open", err)
	}
	l.appendedFrom.Store(int64(l.mu.end))
	l.mu.gapEnd = l.mu.end // The recovered range may have gaps.
	return l, nil
}

func (l *Log) open(entries []JournalEntry) error {
	journal, err := chainOf(entries)
	if err != nil {
		return err
	}
	ls, err := l.list()
	if err != nil {
		return err
	}
	if err := l.loadState(ls); err != nil {
		return err
	}
	if err := l.openSegments(ls, journal); err != nil {
		return err
	}
	if err := l.openRemote(); err != nil {
		return err
	}
	if err := l.appendJournal(journal); err != nil {
		return err
	}
	l.mu.start = max(l.mu.start, min(l.state.Load().Start, l.mu.end))
	return l.updateState(func(s *state) {
		s.Lost, s.Doubt = s.Lost || l.mu.end < l.opts.HighWatermark, cmp.Or(s.Doubt, l.opts.Doubt)
	})
}

// openSegments finishes interrupted work, and recovers the segments.
func (l *Log) openSegments(ls dirListing, journal journalChain) (err error) {
	t := trustOf(l.opts, l.state.Load())
	l.recoveryPoint, l.storedStart, l.snapshotOffset, l.mu.generation = t.point, t.start, t.point.Offset, t.generation
	l.epochs.checked = t.point
	retired := ls.hasDeletedSegments()
	if ls.swapped || len(ls.stale) > 0 {
		if ls, err = l.finishInterruptedWork(ls); err != nil {
			return err
		}
	}
	if err := l.adoptListing(ls); err != nil {
		return err
	}
	if t.restart {
		return l.restartAt(t.start)
	}
	// Kafka may have compacted the log without updating the records.
	sizes := l.segmentSizes()
	if err := l.updateState(func(s *state) {
		if s.hasPendingRecords() || l.opts.WrittenByKafka {
			s.settleRecords(sizes, l.opts.WrittenByKafka)
		}
	}); err != nil {
		return err
	}
	if err := l.handleLostFirstSegments(retired); err != nil {
		return err
	}
	if l.opts.CommittedIsSynced && !l.opts.WrittenByKafka {
		t.durable = max(t.durable, l.opts.HighWatermark)
	}
	return l.recover(ls, t.durable, journal)
}

// adoptListing makes the listed segments those of the log.
func (l *Log) adoptListing(ls dirListing) error {
	l.mu.aside = ls.aside
	for _, base := range ls.logs {
		info, err := l.fs.Stat(l.path(base, logSuffix))
		if err != nil {
			return err
		}
		s := l.newSegment(base)
		_, summed := l.state.Load().txnSum(base)
		s.size, s.hasTxns = info.Size, summed || ls.indexFiles[FileName(base, txnSuffix)]
		l.mu.segments = append(l.mu.segments, s)
	}
	return nil
}

// finishInterruptedWork finishes the previous owner's interrupted work. It removes the files left by retention or an
// incomplete compaction, and swaps in the result of a complete one.
func (l *Log) finishInterruptedWork(ls dirListing) (dirListing, error) {
	for _, name := range ls.stale {
		if err := l.fs.Remove(filepath.Join(l.dir, name)); err != nil {
			return ls, err
		}
	}
	if ls.swapped {
		if err := l.finishSwaps(); err != nil {
			return ls, err
		}
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return ls, err
	}
	return l.list()
}

// openRemote adopts the remote range of a tiered log.
func (l *Log) openRemote() error {
	stored := l.state.Load().Remote
	if stored == nil {
		return nil
	}
	r := stored.Remote
	if stored.Restarting {
		l.recoveryPoint, l.trustedEnd = RecoveryPoint{Producers: true}, r.End
		return l.finishRestartAbove(r, stored.Producers, ReasonUploaded)
	}
	// The state may have a later log start offset than the recovery point.
	l.mu.remote, l.mu.start = &r, max(l.mu.start, min(r.Start, l.mu.end))
	return l.trimRemote()
}
