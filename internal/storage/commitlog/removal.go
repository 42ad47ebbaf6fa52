package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/invariant"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Records leave a log in one of two ways. The cleaner replaces segments with compacted ones. Every other removal goes
// through [Log.release] or [opener.setAsideBelow], and has a Reason.

// Reason is why records are removed from a log.
type Reason string

// The reasons for removing records.
const (
	// ReasonRetention: the records exceed the retention time or size.
	ReasonRetention Reason = "retention"
	// ReasonDiskSpace: the disk exceeds log.retention.disk.percent.
	ReasonDiskSpace Reason = "disk space"
	// ReasonRequest: the owner of the log asked for it.
	ReasonRequest Reason = "request"
	// ReasonBelowStart: the log start offset has passed the records, by DeleteRecords or by the leader's retention.
	ReasonBelowStart Reason = "below the log start offset"
	// ReasonUploaded: remote storage has the records.
	ReasonUploaded Reason = "in remote storage"
	// ReasonSuperseded: a snapshot or another copy of the log replaces the records.
	ReasonSuperseded Reason = "superseded"
	// ReasonUncommitted: Raft has proven that the records were never committed.
	ReasonUncommitted Reason = "never committed"
	// ReasonTorn: a crash interrupted the write, and no intact batch follows.
	ReasonTorn Reason = "torn write"
	// ReasonElection: the elected leader does not have the records. They are set aside.
	ReasonElection Reason = "leader election"
	// ReasonUnreachable: the records are damaged, or follow records that are lost. They are set aside.
	ReasonUnreachable Reason = "damage or lost records"
	// ReasonOverlap: an earlier segment claims the same offsets. No checksum covers that claim, so the records are set aside.
	ReasonOverlap Reason = "overlaps an earlier segment"
	// ReasonUnconfirmedStart: the stored log start offset has passed the records, but may be another log's. They are set aside.
	ReasonUnconfirmedStart Reason = "below a log start offset that may be another log's"
)

// setsAside reports whether records that are removed for this reason are first copied to an .aside file. That applies if
// they may have been acknowledged, and no request or retention policy asked for their deletion.
func (r Reason) setsAside() bool {
	return r == ReasonElection || r == ReasonUnreachable || r == ReasonOverlap
}

// AsideTime is how long records that were set aside are kept. It leaves an operator a week to notice a loss.
const AsideTime = 7 * 24 * time.Hour

// removal is a segment, or its bytes from a position on, that is about to leave the log.
type removal struct {
	segment  *segment
	position int64
	// from and to bound the offsets of the removed records. to is model.NoOffset if damage hides the end.
	from, to model.Offset
}

// asideFile holds removed batches, in the format of a segment.
type asideFile struct {
	name string
	at   time.Time
}

// release must be called before records are removed. For each part, it copies the records to an .aside file if the
// reason requires that, and then raises an event of the given kind.
func (l *Log) release(kind EventKind, why Reason, parts ...removal) error {
	invariant.Must(why != "", "records removed without a reason")
	for _, p := range parts {
		e := Event{Kind: kind, Reason: why, Segment: p.segment.base, Offset: p.from, End: p.to, Bytes: p.segment.size - p.position}
		if why.setsAside() && e.Bytes > 0 {
			// Two failures do not stop the removal. A follower with a full disk must still be able to follow its leader.
			// If the segment file was deleted, there is nothing to set aside.
			if e.File, e.Err = l.setAside(p); e.Err != nil && !vfs.IsNoSpace(e.Err) && !errors.Is(e.Err, fs.ErrNotExist) {
				return e.Err
			}
		}
		l.event(e)
	}
	return nil
}

// setAside durably copies a part to a file named OFFSET.MILLISECONDS.aside, and returns that name. It does not rename a
// whole segment instead, because readers still use it, and a crash must leave no gap in the log.
func (l *Log) setAside(p removal) (name string, err error) {
	source, err := l.fs.Open(l.path(p.segment.base, logSuffix))
	if err != nil {
		return "", err
	}
	defer source.Close()
	file := l.newAsideFile(p.from)
	path := filepath.Join(l.dir, file.name)
	f, err := l.fs.Create(path)
	if err != nil {
		return "", err
	}
	if _, err = io.Copy(io.NewOffsetWriter(f, 0), io.NewSectionReader(source, p.position, p.segment.size-p.position)); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		l.fs.Remove(path) // Best effort: the records are still in the segment.
		return "", err
	}
	l.mu.Lock()
	l.mu.aside = append(l.mu.aside, file)
	l.mu.Unlock()
	return file.name, l.fs.SyncDir(l.dir)
}

// newAsideFile names the file for records that begin at an offset.
func (l *Log) newAsideFile(from model.Offset) asideFile {
	at := l.opts.Clock.Or(time.Now()).Latest
	l.mu.Lock()
	if n := len(l.mu.aside); n > 0 && l.mu.aside[n-1].at.UnixMilli() >= at.UnixMilli() {
		at = l.mu.aside[n-1].at.Add(time.Millisecond) // The name must be new.
	}
	l.mu.Unlock()
	return asideFile{FileName(from, fmt.Sprintf(".%d%s", at.UnixMilli(), asideSuffix)), at}
}

// parseAsideSuffix returns the time in a suffix like .1700000000000.aside.
func parseAsideSuffix(suffix string) (time.Time, bool) {
	millis, err := strconv.ParseInt(strings.TrimSuffix(suffix[1:], asideSuffix), 10, 64)
	return time.UnixMilli(millis), err == nil
}

// AsideUntil returns when the last of the records that were set aside expire, or the zero time if there are none.
func (l *Log) AsideUntil() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.aside) == 0 {
		return time.Time{}
	}
	return l.mu.aside[len(l.mu.aside)-1].at.Add(AsideTime)
}

// ExpireAside removes the records that were set aside at least [AsideTime] ago.
func (l *Log) ExpireAside(now time.Time) error {
	now = l.opts.Clock.Or(now).Expiry
	l.mu.Lock()
	due := len(l.mu.aside) > 0 && now.Sub(l.mu.aside[0].at) >= AsideTime
	l.mu.Unlock()
	if !due {
		return nil
	}
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	for len(l.mu.aside) > 0 && now.Sub(l.mu.aside[0].at) >= AsideTime {
		name := l.mu.aside[0].name
		if err := l.fs.Remove(filepath.Join(l.dir, name)); unlessMissing(err) != nil {
			return l.wrap("delete", err)
		}
		l.mu.Lock()
		l.mu.aside = l.mu.aside[1:]
		l.mu.Unlock()
		l.event(Event{Kind: EventAsideExpired, File: name})
	}
	return nil
}

// removalsFrom returns the parts that a truncation removes: the i-th segment from a position on, and all later segments.
// from is the offset at that position. Parts without bytes are left out. The caller holds append.
func (l *Log) removalsFrom(i int, position int64, from model.Offset) (parts []removal) {
	for segments := l.mu.segments; i < len(segments); i++ {
		p := removal{segments[i], position, max(from, segments[i].base), l.End()}
		if i+1 < len(segments) {
			p.to = segments[i+1].base
		}
		if p.segment.size > position {
			parts = append(parts, p)
		}
		position = 0
	}
	return parts
}

// removeFiles removes a segment's .log file and indexes, whose names end with a further suffix or with "".
func (l *Log) removeFiles(base model.Offset, further string) error {
	for _, suffix := range segmentSuffixes {
		if err := unlessMissing(l.fs.Remove(l.path(base, suffix+further))); err != nil {
			return err
		}
	}
	return nil
}

// unlessMissing returns err, or nil if it says that a file does not exist.
func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
