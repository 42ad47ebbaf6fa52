package commitlog

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Open opens an existing directory and recovers the data written since the recovery point. If the recovery point
// matches the file sizes, no segment is read. Damage does not make Open fail: see
// [Log.Damaged], [Log.Lost] and [Log.Doubt].
func Open(fs vfs.FS, dir string, opts Options) (*Log, error) {
	o := newOpener(fs, dir, opts)
	l := o.Log
	if err := o.open(); err != nil {
		for _, s := range l.mu.segments {
			s.closeLocked() // The log is not shared yet, so no lock is needed.
		}
		return nil, l.wrap("open", err)
	}
	l.sumSizesLocked()
	l.mu.hadDamage = slices.ContainsFunc(l.mu.segments, func(s *segment) bool { return len(s.health.damage) > 0 })
	l.appendedFrom.Store(int64(l.mu.end))
	l.mu.gapEnd = l.mu.end // The recovered range may have gaps.
	return l, nil
}

// opener builds a Log from its directory. The log is not shared yet, so its fields need no lock.
type opener struct {
	*Log
	// given are the caller's options, most of which the open log no longer needs.
	given Options
	// storedStart is the log start offset that the caller stored.
	storedStart model.Offset
	// isOtherLog is set if the batches contradict the recovery point. isStartSetAside is set if the records below storedStart
	// have been set aside.
	isOtherLog, isStartSetAside bool
}

func newOpener(fs vfs.FS, dir string, opts Options) *opener {
	opts.setDefaults()
	l := &Log{fs: fs, dir: dir, cleanedAtOpen: max(0, opts.CleanedTo), generationAtOpen: opts.RecoveryPoint.Generation}
	l.opts = settings{opts.segmentSettings(), opts.Snapshot, opts.OpenTxns, opts.Events, opts.Clock}
	l.replicated, l.mirrored, l.syncsBeforeRoll, l.device = opts.Replicated, opts.Mirrored, opts.SyncsBeforeRoll, opts.Device
	l.storedPoint.Segment, l.storedPoint.Generation = opts.RecoveryPoint.Segment, opts.RecoveryPoint.Generation
	l.copiedTime = timeRecord{opts.CopiedPoint.Segment, opts.CopiedPoint.Position, opts.CopiedPoint.MaxTimestamp}
	l.files, _ = fs.(*Files)
	l.mu.unconfirmed = model.NoOffset
	return &opener{Log: l, given: opts}
}

func (o *opener) open() error {
	ls, err := o.list()
	if err != nil {
		return err
	}
	if err := o.loadState(ls); err != nil {
		return err
	}
	o.given.Clean = o.given.Clean && o.Doubt() == "" // A log that was offline at the shutdown may end in a torn write.
	if err := o.openSegments(ls); err != nil {
		return err
	}
	if err := o.checkWritable(); err != nil {
		return err
	}
	if err := o.openRemote(); err != nil {
		return err
	}
	// Append the journal's batches only now, because they must continue the log at its recovered end.
	if err := o.appendJournal(); err != nil {
		return err
	}
	return o.fitStateToEnd()
}

// fitStateToEnd applies the stored log start offset and remote range. It lowers them if the log has lost its end, so that they
// do not hide the records that take its place. That cannot be undone, so the log end offset must be final.
func (o *opener) fitStateToEnd() error {
	// The state may have a later log start offset than the recovery point.
	start := max(o.state.Load().Start, o.StoredStart())
	o.mu.start = max(o.mu.start, min(start, o.mu.end))
	if err := o.trimRemote(); err != nil {
		return err
	}
	return o.updateState(func(s *state) {
		s.Start = min(s.Start, o.mu.end)
		s.Lost, s.Doubt = s.Lost || o.mu.end < o.given.HighWatermark, cmp.Or(s.Doubt, o.given.Doubt)
	})
}

// openSegments finishes interrupted work, and recovers the segments.
func (o *opener) openSegments(ls dirListing) (err error) {
	t := trustOf(o.given, o.state.Load())
	o.recoveryPoint, o.storedStart, o.mu.generation = t.point, t.start, t.generation
	o.epochs.checked = t.point
	retired := ls.hasDeletedSegments(o.state.Load())
	// If a swap is unfinished (ls.swapped), the .deleted files are the originals of a compaction, not segments that retention deleted.
	deletedByRetention := retired && !ls.swapped && !t.restart
	if deletedByRetention && o.state.Load().Remote == nil && ls.logs[0] > t.start {
		// The .deleted files are about to be removed, and they are the only evidence that these segments were deleted
		// and not lost. Store the new log start offset first. Ignore a failure, because on a full disk the removal is
		// what frees space.
		o.updateState(func(s *state) { s.Start = max(s.Start, ls.logs[0]) })
	}
	if ls.swapped || len(ls.stale) > 0 {
		if ls, err = o.finishInterruptedWork(ls); err != nil {
			return err
		}
	}
	if err := o.adoptListing(ls); err != nil {
		return err
	}
	if t.restart {
		return o.restartAt(t.start)
	}
	// Drop the segment entries that do not match the files. A swap may have been interrupted, or Kafka may have
	// compacted the log without updating the entries.
	sizes := o.segmentSizes()
	if err := o.updateState(func(s *state) {
		s.NoteOpened(sizes, o.given.WrittenByKafka)
		s.DropRefuted(sizes)
	}); err != nil {
		return err
	}
	if err := o.dropMergedSegments(); err != nil {
		return err
	}
	if err := o.checkStoredByName(); err != nil {
		return err
	}
	if err := o.handleLostFirstSegments(retired); err != nil {
		return err
	}
	if o.given.CommittedIsSynced && !o.given.WrittenByKafka {
		t.durable = max(t.durable, o.given.HighWatermark)
	}
	if o.syncsBeforeRoll && len(o.mu.segments) > 0 {
		t.durable = max(t.durable, o.active().base)
	}
	return o.recover(ls, max(t.durable, o.given.ClosedAt))
}

// checkWritable fails if this user may not write the active segment. A log that needs no recovery would otherwise look
// healthy until its first append, by when a rolling restart may have reached every replica.
func (o *opener) checkWritable() error {
	if o.active().used { // Recovery has opened it.
		return nil
	}
	f, err := o.fs.OpenWrite(o.path(o.active().base, logSuffix))
	if err == nil {
		return f.Close()
	}
	if errors.Is(err, os.ErrPermission) {
		return err
	}
	return nil // Other faults may pass, and are handled where the file is used.
}

// adoptListing builds the log's list of segments from a directory listing.
func (o *opener) adoptListing(ls dirListing) error {
	o.mu.aside, o.mu.snapshots, o.mu.unpruned = ls.aside, slices.Clone(ls.snapshots), slices.Clone(ls.snapshots)
	for _, base := range ls.logs {
		info, err := o.fs.Stat(o.path(base, logSuffix))
		if err != nil {
			return err
		}
		s := o.newSegment(base)
		_, summed := o.state.Load().txnSum(base)
		s.size, s.hasTxns = info.Size, summed || ls.indexFiles[FileName(base, txnSuffix)]
		o.mu.segments = append(o.mu.segments, s)
	}
	return nil
}

// finishInterruptedWork finishes the previous owner's interrupted work. It removes the files left by retention or an
// incomplete compaction, and swaps in the result of a complete one.
func (o *opener) finishInterruptedWork(ls dirListing) (dirListing, error) {
	for _, name := range ls.stale {
		if err := o.fs.Remove(filepath.Join(o.dir, name)); err != nil {
			return ls, err
		}
	}
	if ls.swapped {
		if err := o.finishSwaps(); err != nil {
			return ls, err
		}
	}
	if err := o.fs.SyncDir(o.dir); err != nil {
		return ls, err
	}
	return o.list()
}

// openRemote loads the remote range of a tiered log from the state, and finishes an interrupted RestartAboveRemote.
func (o *opener) openRemote() error {
	stored := o.state.Load().Remote
	if stored == nil {
		return nil
	}
	r := stored.Remote
	if stored.Restarting {
		o.recoveryPoint, o.trustedEnd = RecoveryPoint{Producers: true}, r.End
		return o.finishRestartAbove(r, stored.Producers)
	}
	o.mu.remote = &r
	return nil
}
