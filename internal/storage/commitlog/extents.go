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

// SealedAbove describes the first sealed segment that ends above both an offset and the local log start offset. ok is false
// if there is none, and after an error.
func (l *Log) SealedAbove(o model.Offset) (e Extent, ok bool, err error) {
	ok, err = retryIfReplaced(l, func() (bool, error) {
		l.mu.Lock()
		segments, err := l.mu.segments[l.segmentIndexLocked(max(o, l.mu.start)):], l.mu.err
		size := segments[0].size
		l.mu.Unlock()
		if err != nil || len(segments) == 1 {
			return false, err
		}
		e = Extent{Base: segments[0].base, End: segments[1].base, Bytes: size}
		e.Time, err = l.timeOf(segments[0])
		return err == nil, err
	})
	return e, ok, l.wrap("describe segment", err)
}

// EachSealed calls visit with the results of SealedAbove from an offset on, until it returns false.
func (l *Log) EachSealed(above model.Offset, visit func(Extent) bool) error {
	for {
		e, ok, err := l.SealedAbove(above)
		if !ok || !visit(e) {
			return err
		}
		above = e.End
	}
}

// Active describes the active segment, but leaves Time unset.
func (l *Log) Active() (Extent, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Extent{Base: l.active().base, End: l.mu.end, Bytes: l.active().size}, l.wrap("describe segment", l.mu.err)
}

// BaseOf returns the base offset of the segment whose range contains an offset, or else that of the first one.
func (l *Log) BaseOf(o model.Offset) model.Offset { return l.segmentsFrom(o)[0].base }

// BytesFrom returns the size of the segment whose range contains an offset, and of all later ones.
func (l *Log) BytesFrom(o model.Offset) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytesFromLocked(l.segmentIndexLocked(o))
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
	return l.bytesFromLocked(l.segmentIndexLocked(o)) - l.active().size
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
