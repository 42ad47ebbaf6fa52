package commitlog

import (
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// dirListing is what a directory holds, by kind.
type dirListing struct {
	logs      []model.Offset
	snapshots []model.Offset
	// indexFiles is the set of existing index files.
	indexFiles        map[string]bool
	swapped           bool
	stale             []string // Names to remove.
	hasTruncationFile bool     // There is a truncation file.
	hasRemoteFile     bool
}

// Open opens an existing directory and recovers the data written since the recovery point. If the recovery point
// matches the file sizes, only the directory listing is read. A caller that passes a recovery point must call
// [Log.DetectLoss] before it appends.
func Open(fs vfs.FS, dir string, opts Options) (*Log, error) {
	opts.setDefaults()
	l := &Log{fs: fs, dir: dir, opts: opts, recoveryPoint: opts.RecoveryPoint, storedStart: opts.RecoveryPoint.Start}
	l.files, _ = fs.(*Files)
	l.cleanedAtOpen = max(0, opts.CleanedTo)
	if l.recoveryPoint.IsZero() {
		l.storedStart = opts.Start
	}
	if err := l.open(); err != nil {
		for _, s := range l.mu.segments {
			s.closeLocked() // The log is not shared yet, so no lock is needed.
		}
		return nil, l.wrap("open", err)
	}
	l.recentFrom.Store(int64(l.mu.end))
	return l, nil
}

func (l *Log) open() error {
	ls, err := l.list()
	if err != nil {
		return err
	}
	if ls.hasRemoteFile {
		return l.openTiered(ls)
	}
	return l.openListed(ls, ls.hasDeletedSegments(), 0)
}

// openListed opens the listed segments. retired and uploaded are as in handleLostFirstSegments.
func (l *Log) openListed(ls dirListing, retired bool, uploaded model.Offset) (err error) {
	if ls.swapped || len(ls.stale) > 0 {
		if ls, err = l.finishInterruptedWork(ls); err != nil {
			return err
		}
	}
	l.mu.generation = l.recoveryPoint.Generation
	if ls.hasTruncationFile {
		if err := l.applyTruncations(); err != nil {
			return err
		}
	}
	l.snapshotOffset = l.recoveryPoint.Offset
	for _, base := range ls.logs {
		s := l.newSegment(base)
		s.hasTxns = ls.indexFiles[FileName(base, txnSuffix)]
		info, err := l.fs.Stat(l.path(base, logSuffix))
		if err != nil {
			return err
		}
		s.size = info.Size
		l.mu.segments = append(l.mu.segments, s)
	}
	if t, ok := l.pendingRestart(); ok {
		return l.restartAt(t.offset)
	}
	if err := l.handleLostFirstSegments(retired, uploaded); err != nil {
		return err
	}
	if err := l.recover(ls); err != nil {
		return err
	}
	l.reportSyncedDataLost()
	return l.reconcile(ls)
}

func (l *Log) list() (dirListing, error) {
	infos, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return dirListing{}, err
	}
	ls := dirListing{indexFiles: make(map[string]bool, len(infos))}
	for _, info := range infos {
		ls.add(info)
	}
	slices.Sort(ls.logs)
	slices.Sort(ls.snapshots)
	for name := range ls.indexFiles {
		base, _, _ := ParseFileName(name)
		if _, found := slices.BinarySearch(ls.logs, base); !found {
			ls.stale = append(ls.stale, name) // An orphaned index, whose .log file was deleted.
		}
	}
	slices.Sort(ls.stale)
	return ls, nil
}

func (ls *dirListing) add(info vfs.Info) {
	if info.Name == truncationFile {
		ls.hasTruncationFile = true
	}
	ls.hasRemoteFile = ls.hasRemoteFile || info.Name == RemoteFile
	base, suffix, ok := ParseFileName(info.Name)
	if !ok || info.Dir {
		return
	}
	switch suffix {
	case logSuffix:
		ls.logs = append(ls.logs, base)
	case snapshotSuffix:
		ls.snapshots = append(ls.snapshots, base)
	case indexSuffix, timeSuffix, txnSuffix:
		ls.indexFiles[info.Name] = true
	default:
		switch filepath.Ext(suffix) {
		case deletedSuffix, ".tmp":
			ls.stale = append(ls.stale, info.Name)
		case cleanedSuffix, swapSuffix:
			ls.swapped = true
		}
	}
}

// indexed reports that a segment has the indexes that it needs.
func (ls *dirListing) indexed(s *segment) bool {
	return s.size == 0 || ls.indexFiles[FileName(s.base, indexSuffix)] && ls.indexFiles[FileName(s.base, timeSuffix)]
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

// recover decides which segments are trusted, verifies the others, and drops those that do not continue the log.
func (l *Log) recover(ls dirListing) error {
	segments := l.mu.segments
	next := model.NoOffset // The end offset of the previous segment, if known.
	good, changed := 0, false
	var read int64
	var repeated []*segment
	var err error
	for i, s := range segments {
		from := l.recoveryStart(i, ls)
		if next > s.base {
			again, err := l.isRedundant(s, next)
			if err != nil {
				return err
			}
			if again {
				repeated = append(repeated, s)
				good = i + 1
				continue
			}
		}
		if next >= 0 && s.base != next && !l.isGapAllowed(segments[i-1], s, from, next) {
			l.event(Event{Kind: EventDropped, Segment: s.base, Offset: next, Bytes: s.size})
			changed = true
			break
		}
		good = i + 1
		if from < 0 {
			s.synced = s.size
			if next, err = l.acceptSegment(s, ls); err != nil {
				return err
			}
			continue
		}
		if read == 0 {
			l.trustedEnd = s.base
			if from > 0 {
				l.trustedEnd = l.recoveryPoint.Offset
			}
		}
		before := s.size
		var end model.Offset
		var cut bool
		end, cut, err = l.recoverSegment(s, from)
		if err != nil {
			return err
		}
		read += s.size - from
		next = end
		if cut {
			l.event(Event{Kind: EventTornTail, Segment: s.base, Offset: end, Bytes: before - s.size})
			changed = true
			break
		}
	}
	if err := l.dropSegmentsFrom(good, changed); err != nil {
		return err
	}
	if err := l.dropRedundant(repeated); err != nil {
		return err
	}
	return l.findEnd(next, read)
}

// isRedundant reports whether a segment holds nothing past end, the end offset of the previous segment. This happens
// if compaction merged the two segments while the directory was being copied. The copy then has both the merged
// segment and the old one.
func (l *Log) isRedundant(s *segment, end model.Offset) (bool, error) {
	if s.size == 0 {
		return false, nil // This segment was active when it was copied, so the records after it are lost.
	}
	h, err := l.openFile(s)
	if err != nil {
		return false, err
	}
	defer s.closeLocked() // The log is not shared yet, so no lock is needed.
	defer h.release()
	sc := newScanner(h, 0, s.size)
	defer sc.close()
	for sc.next() {
		if sc.header.End() > end {
			return false, nil
		}
	}
	return sc.err == nil, nil
}

func (l *Log) dropRedundant(segments []*segment) error {
	if len(segments) == 0 {
		return nil
	}
	for _, s := range segments {
		l.event(Event{Kind: EventDropped, Segment: s.base, Offset: s.base, Bytes: s.size})
		l.mu.segments = slices.DeleteFunc(l.mu.segments, func(x *segment) bool { return x == s })
		if err := l.removeFiles(s.base); err != nil {
			return err
		}
	}
	return l.fs.SyncDir(l.dir)
}

// recoveryStart returns the position from which a segment must be recovered, or -1 if it needs no recovery.
func (l *Log) recoveryStart(i int, ls dirListing) int64 {
	s := l.mu.segments[i]
	if !l.recoveryPoint.IsZero() {
		switch {
		case s.base < l.recoveryPoint.Segment:
			return -1
		case s.base > l.recoveryPoint.Segment:
			return 0
		case !ls.indexed(s):
			return 0 // Retention was about to delete this segment.
		case s.size >= l.recoveryPoint.Position && !l.hasCheckpointedIndexes():
			return 0
		case s.size == l.recoveryPoint.Position:
			return -1
		case s.size < l.recoveryPoint.Position:
			return 0 // The segment was shortened.
		}
		return l.recoveryPoint.Position
	}
	if l.opts.Clean {
		return -1
	}
	if i+1 < len(l.mu.segments) && l.mu.segments[i+1].base <= l.opts.KafkaRecoveryPoint {
		return -1
	}
	return 0
}

// isGapAllowed reports whether a segment may be kept although it does not begin where its predecessor ends. A gap
// means data loss, with two exceptions. Kafka's cleaner may have left the gap. Or the offsets were too far apart for
// one segment, in which case the predecessor was synced before the roll.
func (l *Log) isGapAllowed(before, s *segment, from int64, end model.Offset) bool {
	if s.base < end {
		return false
	}
	return l.opts.WrittenByKafka || from < 0 || s.base-before.base > maxRelative || l.isPlaceholder(before)
}

// acceptSegment accepts a segment without recovery and returns its end offset, if known. As Kafka does, it rebuilds
// missing indexes, because reads would be slow without them.
func (l *Log) acceptSegment(s *segment, ls dirListing) (model.Offset, error) {
	if s.base == l.recoveryPoint.Segment && !l.recoveryPoint.IsZero() {
		l.adoptRecoveryPoint(s)
		return l.recoveryPoint.Offset, l.recoverTxns(s, l.recoveryPoint.Offset)
	}
	if ls.indexed(s) {
		return model.NoOffset, nil
	}
	return model.NoOffset, l.rebuildIndexes(s)
}

// adoptRecoveryPoint takes the index state from the recovery point instead of reading the indexes.
func (l *Log) adoptRecoveryPoint(s *segment) {
	s.offsets.reset(int(l.recoveryPoint.IndexEntries))
	s.times.reset(int(l.recoveryPoint.TimeEntries))
	s.timesKnown, s.maxTime, s.maxTimeOffset = true, l.recoveryPoint.MaxTimestamp, l.recoveryPoint.MaxTimestampOffset
}

// dropSegmentsFrom removes the segments from index good on. If anything was truncated, it makes the removal durable
// before any append, so that dropped data cannot reappear after new records.
func (l *Log) dropSegmentsFrom(good int, changed bool) error {
	dropped := l.mu.segments[good:]
	l.mu.segments = slices.Clip(l.mu.segments[:good])
	for _, s := range slices.Backward(dropped) {
		if err := l.removeFiles(s.base); err != nil {
			return err
		}
	}
	if changed {
		return l.fs.SyncDir(l.dir)
	}
	return nil
}

// findEnd sets end and synced from the last segment.
func (l *Log) findEnd(next model.Offset, read int64) error {
	start := l.storedStart
	if len(l.mu.segments) == 0 {
		s, err := l.createSegment(start)
		if err != nil {
			return err
		}
		l.mu.segments = []*segment{s}
		l.activeReady = true
		l.mu.start, l.mu.end, l.mu.synced = start, start, start
		return nil
	}
	last := l.active()
	switch {
	case next >= 0:
	case last.size == 0:
		next = last.base
	default:
		var err error
		if next, err = l.readEnd(last); err != nil {
			return err
		}
	}
	l.mu.end = next
	l.mu.start = max(start, l.mu.segments[0].base)
	l.mu.synced = next
	if last.synced < last.size || read > 0 {
		l.mu.synced = min(next, max(l.recoveryPoint.Offset, l.mu.segments[0].base))
		l.event(Event{Kind: EventRecovered, Segment: last.base, Offset: next, Bytes: read})
	}
	if read == 0 {
		l.trustedEnd = next
	}
	if l.recoveryPoint.IsZero() || last.base != l.recoveryPoint.Segment || last.hasTxns {
		l.mu.dirChanges++ // The directory entry of a file created after the recovery point may not be durable.
	}
	return nil
}

// readEnd finds the end of a segment from its last index entry.
func (l *Log) readEnd(s *segment) (model.Offset, error) {
	h, err := l.openFile(s)
	if err != nil {
		return 0, err
	}
	defer h.release()
	r := readState{segment: s, base: s.base, size: s.size, offsets: s.offsets}
	sc := newScanner(h, l.lookup(&r, func([]byte) bool { return false }), s.size)
	defer sc.close()
	end := s.base
	for sc.next() {
		end = sc.header.End()
	}
	return end, sc.err
}

// reconcile reconciles the log start offset, leader epochs and producer snapshots with the recovered data.
func (l *Log) reconcile(ls dirListing) error {
	if l.mu.start > l.mu.end {
		// The log start offset is past the last record that survived.
		return l.restart(l.mu.start)
	}
	// A snapshot in the recovered range may have survived while the transaction index did not. Remove such
	// snapshots, so that the caller replays the range and finds the aborted transactions again.
	removed := false
	for _, at := range ls.snapshots {
		if at > min(l.trustedEnd, l.mu.end) {
			removed = true
			if err := l.fs.Remove(l.path(at, snapshotSuffix)); err != nil {
				return err
			}
		}
	}
	if removed {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
	}
	// Sealed segments are not written again, so trim their indexes now.
	for _, s := range l.mu.segments[:len(l.mu.segments)-1] {
		if err := l.flushIndexes(s); err != nil {
			return err
		}
	}
	found := l.recoveredEpochs
	l.recoveredEpochs = nil
	if len(found) == 0 {
		return nil
	}
	return l.assignEpochs(found...)
}
