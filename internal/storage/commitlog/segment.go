package commitlog

import (
	"container/list"
	"errors"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog/gaps"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxRelative is the greatest distance of an offset from its segment's base.
const maxRelative = gaps.MaxSpan

// segment is one log segment. Unless noted, fields are written with both append and mu held, and read with either.
type segment struct {
	base model.Offset
	// size is the published length of the log file in bytes.
	size int64
	// bytesBefore is the total size of the earlier segments, including some that have been deleted.
	bytesBefore int64
	// synced is how much of size is known to be durable.
	synced int64
	// writtenOut is how much of size has been handed to the disk ahead of a sync. Guarded by mu.
	writtenOut int64
	// file is the open file, or nil. used is set if the segment was accessed since the last Idle. Both are guarded
	// by mu.
	file *handle
	used bool
	// gone is set once the segment has left the log. replaced is set if its file names now refer to a replacement
	// segment. swapping is set until its own files have their final names. Guarded by mu.
	gone, replaced, swapping bool
	// reserved is set if disk space is preallocated beyond size. Guarded by append.
	reserved bool
	// lacksSnapshot is the result of [Log.lacksSnapshot] when the segment became active again. Guarded by append.
	lacksSnapshot bool
	// modTime is the modification time that a compacted segment inherited from its originals, in Unix milliseconds.
	// It is negative if unknown.
	modTime int64

	// recovered is the recovery point, if Open read the segment from there on. It is constant after Open.
	recovered cachedPosition

	offsets, times sparseIndex
	// sinceIndex is how many bytes were written since the last index entry.
	sinceIndex int64

	// maxTime is the greatest timestamp, or -1 if there is none. maxTimeOffset is the last offset of the first batch
	// with that timestamp. Both are valid once timesKnown is set.
	timesKnown    bool
	maxTime       int64
	maxTimeOffset model.Offset
	// entriesAfterMaxTime counts the offset index entries that this process has added since maxTime last rose.
	entriesAfterMaxTime int
	// timesGuessed is set if maxTime is an estimate, because some batches were damaged. Guarded by mu.
	timesGuessed bool
	// timesFromHeaders are the batches of which loadTimes has read at most the headers. Guarded by mu.
	timesFromHeaders extent
	// firstTime is the max timestamp of the first batch. It is valid once firstKnown is set.
	firstKnown bool
	firstTime  int64
	// created is the time at which this process first appended to the segment. Guarded by append.
	created time.Time

	// hasTxns is set if there is a .txnindex, and aborted is its content once txnsKnown is set. Guarded by mu.
	hasTxns, txnsKnown bool
	aborted            []AbortedTxn
	// txnsDirty is set if the file is not synced, txnsUnwritten if aborted was rebuilt and is not in the file, and
	// txnsUnsummed if the state lacks its checksum. Guarded by mu.
	txnsDirty, txnsUnwritten, txnsUnsummed bool
	// txnsDeferred is set if the file is intact, but lacks the last entries of aborted. Guarded by mu.
	txnsDeferred bool
	// txnChanges counts the writes and rebuilds of the transaction index. Guarded by mu.
	txnChanges int
	// txnBounds is nil until a lookup has passed the segment. Guarded by mu.
	txnBounds *txnBounds
	// txnIndexBytes is the size of the transaction index when this process last wrote it. Guarded by append.
	txnIndexBytes int

	health segmentHealth
}

// handle is a reference-counted open file. The segment holds the first reference, which keeps the file open for
// later use.
type handle struct {
	vfs.File
	refs atomic.Int32
	// kept is set while the segment holds its reference. recentlyUsed is set if the file was acquired since the last
	// eviction scan of Files.
	kept, recentlyUsed atomic.Bool
	files              *Files
	element            *list.Element // The handle's entry in files' eviction list, guarded by the lock of files.

	// checked is guarded by the log's mu.
	checked checkedRanges
	// hasLoaded is set once a fetch has started to load part of the file into the page cache. loadFailed is set if such
	// a load failed, so that the next fetch reads the file directly.
	hasLoaded, loadFailed atomic.Bool
}

func (l *Log) newHandle(f vfs.File) *handle {
	h := &handle{File: f, files: l.files}
	h.refs.Store(1)
	h.kept.Store(true)
	h.checked.version.contents = f.Version() // From now on, the file notices reads that need the disk.
	return h
}

// acquire takes a reference and returns h, or returns nil if the file was closed.
func (h *handle) acquire() *handle {
	for n := h.refs.Load(); n > 0; n = h.refs.Load() {
		if h.refs.CompareAndSwap(n, n+1) {
			if !h.recentlyUsed.Load() {
				h.recentlyUsed.Store(true)
			}
			return h
		}
	}
	return nil
}

func (h *handle) release() {
	if h.refs.Add(-1) == 0 {
		h.files.close(h)
	}
}

// releaseSegmentRef releases the segment's reference. It is idempotent.
func (h *handle) releaseSegmentRef() {
	if h.kept.CompareAndSwap(true, false) {
		h.release()
	}
}

func (l *Log) newSegment(base model.Offset) *segment {
	return &segment{
		base:    base,
		offsets: sparseIndex{dir: l.dir, base: base, width: offsetWidth, unknown: true},
		times:   sparseIndex{dir: l.dir, base: base, width: timeWidth, unknown: true},
		maxTime: record.NoTimestamp,
		modTime: -1,
	}
}

// setEmpty resets the segment to have no batches, so that nothing needs to be loaded.
func (s *segment) setEmpty() {
	s.size, s.synced, s.sinceIndex = 0, 0, 0
	s.offsets.reset(0)
	s.times.reset(0)
	s.times.floor, s.times.floorKnown = record.NoTimestamp, true
	s.timesKnown, s.maxTime, s.maxTimeOffset = true, record.NoTimestamp, s.base
	s.firstKnown = false
}

// openLocked returns the segment's file with a reference for the caller, or errGone if the segment has left the
// log.
func (l *Log) openLocked(s *segment) (*handle, error) {
	if s.gone {
		return nil, errGone
	}
	s.used = true
	if s.file != nil {
		if h := s.file.acquire(); h != nil {
			return h, nil
		}
	}
	f, err := l.fs.OpenWrite(l.path(s.base, logSuffix))
	if err != nil {
		return nil, err
	}
	s.file = l.newHandle(f)
	h := s.file.acquire()
	l.files.register(h)
	return h, nil
}

// openFile is openLocked for callers that do not hold mu.
func (l *Log) openFile(s *segment) (*handle, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.openLocked(s)
}

func (s *segment) closeLocked() {
	if s.file != nil {
		s.file.releaseSegmentRef()
		s.file = nil
	}
}

// indexHeader records a batch that was written at pos, as Kafka does: the first batch
// after each interval is indexed, by its last offset.
func (s *segment) indexHeader(b record.Batch, pos, size int64, interval int) {
	last := b.LastOffset()
	if pos == 0 {
		s.firstKnown, s.firstTime = true, b.MaxTimestamp()
	}
	if ts := b.MaxTimestamp(); ts > s.maxTime {
		s.maxTime, s.maxTimeOffset, s.entriesAfterMaxTime = ts, last, 0
	}
	if s.sinceIndex > int64(interval) {
		s.offsets.pushOffset(uint32(last-s.base), uint32(pos))
		s.indexMaxTime()
		s.sinceIndex = 0
		s.entriesAfterMaxTime++
	}
	s.sinceIndex += size
	s.size = pos + size
}

// indexMaxTime adds the greatest timestamp so far to the time index, unless it is
// there already.
func (s *segment) indexMaxTime() {
	if s.maxTime > s.lastIndexedTime() {
		s.times.pushTime(s.maxTime, uint32(s.maxTimeOffset-s.base))
	}
}

// lastIndexedTime returns the last timestamp in the time index. It needs no I/O, because a flush saves that
// timestamp in times.floor.
func (s *segment) lastIndexedTime() int64 {
	if n := len(s.times.tail); n > 0 {
		ts, _ := entryTime(s.times.tail[n-timeWidth:])
		return ts
	}
	return s.times.floor
}

// loadIndexes prepares for use the indexes of a segment that this process did not write. The caller holds l.append.
func (l *Log) loadIndexes(s *segment) error {
	if err := l.loadIndex(&s.offsets, isValidOffsetEntry); err != nil {
		return err
	}
	if err := l.loadIndex(&s.times, isValidTimeEntry); err != nil {
		return err
	}
	return s.times.loadFloor(l.fs)
}

// errInvalidHeader reports a batch header whose offsets are impossible at its position.
var errInvalidHeader = errors.New("commitlog: batch header is inconsistent with its position")
