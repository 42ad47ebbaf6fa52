package commitlog

import (
	"cmp"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A data directory stores recovery points and log start offsets under the partition's name. An operator may since have given
// that name to another log: a backup, or an original that had been missing. This file compares what was stored with the
// log's own files. It reads batches only if the state and the leader epochs leave a doubt.

// checkStoredByName runs before recovery, which relies on the recovery point and the stored log start offset.
func (o *opener) checkStoredByName() error {
	if !o.given.StoredByName || len(o.mu.segments) == 0 {
		return nil
	}
	// Another log has other leader epochs, but a point without readable records covers none.
	p := o.recoveryPoint
	if s := o.segmentOf(p); s != nil && p.Position > 0 && (!o.hasEpochsOf(p) || p.Start >= p.Offset && p.Start != o.ownStart()) {
		o.isOtherLog = !o.hasBatchesOf(p)
		o.recoveryPoint.Producers = p.Producers || o.isOtherLog
	}
	return o.checkStoredStart()
}

// ownStart returns the offset below which the log's own directory says that records are deleted or uploaded.
func (o *opener) ownStart() model.Offset {
	s := o.state.Load()
	start := max(o.mu.segments[0].base, s.Start)
	if s.Remote != nil {
		return max(start, s.Remote.Start, s.Remote.End)
	}
	return start
}

// checkStoredStart keeps the stored log start offset from erasing records of a log that it may not belong to.
func (o *opener) checkStoredStart() error {
	start := o.ownStart()
	if start < o.storedStart {
		trimmedByKafka, _, _ := o.startOfEpochFile() // An unreadable file confirms nothing.
		start = max(start, trimmedByKafka)
	}
	switch point := cmp.Or(o.given.RecoveryPoint, o.given.CopiedPoint); {
	case start >= o.storedStart:
		return nil
	case point.IsZero() && o.given.Replicated:
		// Only a file without a checksum has the offset, and followers would repeat the deletion. If it is right, the
		// leader has it too.
		o.storedStart = start
		return nil
	case o.isDescribedBy(point):
	case o.given.Tiered:
		// The other log may only have evicted its records below the offset. They would be no substitute for this one's.
		o.storedStart = start
		return nil
	default:
		// The records cannot be served, because this may be an old copy of the log from which they were deleted.
		if err := o.setAsideBelow(o.storedStart); err != nil {
			return err
		}
		o.isStartSetAside = true
	}
	o.updateState(func(s *state) { s.Start = o.storedStart }) // After a failure, the next Open only repeats the work.
	return nil
}

// isDescribedBy reports whether a recovery point was evidently taken of this log.
func (o *opener) isDescribedBy(p RecoveryPoint) bool {
	if o.segmentOf(p) == nil || !o.hasEpochsOf(p) {
		return false
	}
	if p.Position == 0 {
		return p.Start < p.Offset
	}
	return o.hasBatchesOf(p)
}

// segmentOf returns the segment that a recovery point names, or nil.
func (o *opener) segmentOf(p RecoveryPoint) *segment {
	if s := o.mu.segments[o.segmentIndexLocked(p.Segment)]; s.base == p.Segment {
		return s
	}
	return nil
}

// hasEpochsOf reports whether the leader epoch checkpoint has a recovery point's checksum, if that is known.
func (o *opener) hasEpochsOf(p RecoveryPoint) bool {
	b, _ := vfs.ReadFile(o.fs, o.epochFile(), maxEpochFile) // A file that is unusable for any reason lists no epochs.
	epochs, _ := ParseEpochs(b)
	return p.EpochSum == 0 || p.EpochSum == epochSum(epochs, p.Start, p.Offset)
}

// hasBatchesOf reports whether an intact batch ends at a recovery point, and its segment has its greatest timestamp.
func (o *opener) hasBatchesOf(p RecoveryPoint) bool {
	s := o.newSegment(p.Segment) // The lookups must leave nothing in the real segment, whose indexes are not recovered yet.
	s.size = o.segmentOf(p).size
	defer s.closeLocked()
	position, end, err := o.intactEndBelow(s, p.Offset)
	return err == nil && position == p.Position && end == p.Offset && o.hasTimestampOf(s, p)
}

// hasTimestampOf reports whether a segment has a recovery point's greatest timestamp at the offset that the point names.
func (l *Log) hasTimestampOf(s *segment, p RecoveryPoint) bool {
	r, err := l.openSegment(s)
	if err != nil {
		return false
	}
	defer r.file.release()
	_, confirmed := l.confirmTime(r, p.MaxTimestamp, p.MaxTimestampOffset)
	return confirmed
}

// setAsideBelow sets aside each segment that has records below start. It renames those that have no others, because they
// may fill most of the disk. Unlike a truncation, it fails if there is no room to copy the last one.
func (o *opener) setAsideBelow(start model.Offset) error {
	for len(o.mu.segments) > 1 && o.mu.segments[1].base <= start {
		s := o.mu.segments[0]
		file := o.newAsideFile(s.base)
		if err := o.fs.Rename(o.path(s.base, logSuffix), filepath.Join(o.dir, file.name)); err != nil {
			return err
		}
		if err := o.fs.SyncDir(o.dir); err != nil {
			return err
		}
		o.mu.segments, o.mu.aside = o.mu.segments[1:], append(o.mu.aside, file)
		o.reportAside(s, o.mu.segments[0].base, file.name)
		if err := o.removeFiles(s.base, ""); err != nil {
			return err
		}
	}
	if s := o.mu.segments[0]; s.base < start && s.size > 0 {
		name, err := o.setAside(removal{s, 0, s.base, start})
		if err != nil {
			return err
		}
		o.reportAside(s, start, name)
	}
	return nil
}

func (o *opener) reportAside(s *segment, end model.Offset, file string) {
	o.event(Event{Kind: EventDropped, Reason: ReasonUnconfirmedStart, Segment: s.base, Offset: s.base, End: end, Bytes: s.size, File: file})
}

// restartAtStoredStart empties a log that ends below its start offset.
func (o *opener) restartAtStoredStart() error {
	if !o.isStartSetAside {
		return o.restart(o.mu.start, ReasonUnreachable)
	}
	if err := o.restart(o.mu.start, ReasonBelowStart); err != nil {
		return err
	}
	// The log's last leader epoch need not reach that offset. It would make the uploaded records of later epochs look divergent.
	o.epochs.mu.Lock()
	defer o.epochs.mu.Unlock()
	return o.storeEpochsLocked(nil)
}
