package commitlog

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Extent describes a segment, local or remote, as retention sees it.
type Extent struct {
	Base, End model.Offset
	Bytes     int64
	// Time is the segment's greatest timestamp or modification time, as in [Oldest].
	Time int64
}

// Extents describes the sealed segments that end above the local log start offset, and the active segment. It leaves
// active.Time unset.
func (l *Log) Extents() (sealed []Extent, active Extent, err error) {
	sealed, err = retryIfReplaced(l, func() (list []Extent, err error) {
		l.mu.Lock()
		segments := l.mu.segments[l.segmentIndexLocked(l.mu.start):]
		last := len(segments) - 1
		for i, s := range segments[:last] {
			list = append(list, Extent{Base: s.base, End: segments[i+1].base, Bytes: s.size})
		}
		active, err = Extent{Base: segments[last].base, End: l.mu.end, Bytes: segments[last].size}, l.mu.err
		l.mu.Unlock()
		for i := 0; i < last && err == nil; i++ {
			list[i].Time, err = l.timeOf(segments[i])
		}
		return list, err
	})
	return sealed, active, l.wrap("list segments", err)
}

// FirstActiveTimestamp returns the greatest timestamp in the first batch of the active segment, or 0 if that cannot be
// read.
func (l *Log) FirstActiveTimestamp() int64 {
	l.append.Lock()
	defer l.append.Unlock()
	if s := l.active(); l.Err() == nil && s.size > 0 {
		ts, _ := l.firstTime(s)
		return ts
	}
	return 0
}

// SealedBytesAbove returns the size of the sealed segments that end above an offset. It does no I/O.
func (l *Log) SealedBytesAbove(o model.Offset) (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return sizeOf(l.mu.segments[l.segmentIndexLocked(o) : len(l.mu.segments)-1])
}

// Expired returns how many of the oldest extents exceed a retention time or size, by the rules of [Log.Retain].
// moreBytes is the size of the rest of the log. A negative limit does not apply.
func Expired(extents []Extent, moreBytes int64, now time.Time, age time.Duration, limit int64) int {
	surplus := moreBytes - limit
	for _, e := range extents {
		surplus += e.Bytes
	}
	if i := slices.IndexFunc(extents, func(e Extent) bool {
		surplus -= e.Bytes
		return (limit < 0 || surplus < 0) && (age < 0 || e.Time >= now.UnixMilli()-age.Milliseconds())
	}); i >= 0 {
		return i
	}
	return len(extents)
}

// DurableSnapshot makes the producer snapshot at a segment's base offset durable, and returns it. build returns the
// snapshot, and may read the log. No truncation or deletion happens during the call.
func (l *Log) DurableSnapshot(at model.Offset, build func() ([]byte, error)) ([]byte, error) {
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := l.Err(); err != nil {
		return nil, err
	}
	if at < l.Start() || at > l.End() {
		return nil, l.wrap("snapshot", ErrOutOfRange)
	}
	snapshot, err := build()
	if err != nil {
		return nil, err
	}
	path := l.path(at, snapshotSuffix)
	l.snapshotFiles.Lock()
	if have, readErr := vfs.ReadFile(l.fs, path, maxSnapshot); readErr != nil || !bytes.Equal(have, snapshot) {
		err = l.writeSnapshot(at, snapshot)
	}
	l.snapshotFiles.Unlock()
	if err = cmp.Or(err, vfs.SyncFile(l.fs, path)); err != nil {
		return nil, l.wrap("snapshot", err)
	}
	return snapshot, l.wrap("snapshot", l.fs.SyncDir(l.dir))
}

// ActiveBase returns the base offset of the active segment. Everything below it is sealed.
func (l *Log) ActiveBase() model.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.active().base
}
