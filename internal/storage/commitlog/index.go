package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sort"
	"sync"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	offsetWidth = 8  // int32 offset - base, int32 position.
	timeWidth   = 12 // int64 timestamp, int32 offset - base.
	// indexBlock is how much of an index is written at once.
	indexBlock = 4096
	// cachedBlockBytes is how much of an index is read and cached at once. 2048 entries cover at least 8 MiB of batches,
	// so only one in eight 1 MiB fetches reads the index.
	cachedBlockBytes = 2048 * offsetWidth
)

// sparseIndex is an index: a sorted file of fixed-size entries, the newest of which may still be in memory. The file is
// not kept open. It is written once per block and read only when a reader's position is not cached.
type sparseIndex struct {
	dir   string
	base  model.Offset // The segment's base offset.
	width int          // The entry size: offsetWidth or timeWidth.
	// inFile is the number of entries in the file. If unknown is set, the file has not been examined yet.
	inFile  int
	unknown bool
	// untrimmed is set if the file may hold more than inFile entries, either preallocated by Kafka or written
	// before a crash.
	untrimmed bool
	// floor is the last timestamp in the file. It is valid only for a time index, once floorKnown is set.
	floor      int64
	floorKnown bool
	// tail holds the encoded entries that follow those in the file.
	tail []byte
	// cached is the most recently read block, starting at entry cachedFrom. It is replaced, never modified.
	cached     []byte
	cachedFrom int
	// dirty is set if the file has unsynced writes.
	dirty bool
}

// path builds the file name on demand, because most indexes are never opened.
func (x *sparseIndex) path() string {
	suffix := indexSuffix
	if x.width == timeWidth {
		suffix = timeSuffix
	}
	return filepath.Join(x.dir, FileName(x.base, suffix))
}

func (x *sparseIndex) count() int { return x.inFile + len(x.tail)/x.width }

func (x *sparseIndex) bytes() int { return x.count() * x.width }

// reset discards all entries except the first n in the file. It assumes that the file needs trimming, and that the
// writes made to it before this Log was opened are not durable.
func (x *sparseIndex) reset(n int) {
	x.inFile, x.unknown, x.untrimmed, x.dirty = n, false, true, true
	x.tail, x.cached = nil, nil
	x.floorKnown = false
}

// loadFloor finds the last timestamp in the file of a time index.
func (x *sparseIndex) loadFloor(fsys vfs.FS) error {
	if x.floorKnown {
		return nil
	}
	file := *x
	file.tail = nil
	var e [timeWidth]byte
	ok, err := file.last(fsys, &e)
	if err != nil {
		return err
	}
	x.floor, x.floorKnown = record.NoTimestamp, true
	if ok {
		x.floor, _ = entryTime(e[:])
	}
	return nil
}

// load counts the entries in the file. ok distinguishes a valid entry from garbage and from the zeros of a
// preallocated file. A missing file is treated as empty.
func (x *sparseIndex) load(fsys vfs.FS, ok func(entry, before []byte) bool) error {
	if !x.unknown {
		return nil
	}
	f, err := fsys.Open(x.path())
	if errors.Is(err, fs.ErrNotExist) {
		x.inFile, x.unknown = 0, false
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	n, err := x.countValidEntries(f, int(size/int64(x.width)), ok)
	if err != nil {
		return err
	}
	x.inFile, x.unknown = n, false
	x.untrimmed = int64(n*x.width) != size
	return nil
}

// countValidEntries finds the number of entries before a file's trailing zeros by binary search. It need not validate
// every entry, because a lookup only yields a position from which batch headers are read and checked.
func (x *sparseIndex) countValidEntries(f vfs.File, n int, ok func(entry, before []byte) bool) (int, error) {
	if n == 0 {
		return 0, nil
	}
	var first, e [timeWidth]byte
	if _, err := f.ReadAt(first[:x.width], 0); err != nil {
		return 0, noEOF(err)
	}
	if !ok(first[:x.width], nil) {
		return 0, nil
	}
	lo, hi := 1, n // Entries below lo are valid; those from hi on are not.
	for probe := n - 1; lo < hi; probe = (lo + hi) / 2 {
		if _, err := f.ReadAt(e[:x.width], int64(probe*x.width)); err != nil {
			return 0, noEOF(err)
		}
		if ok(e[:x.width], first[:x.width]) {
			lo = probe + 1
		} else {
			hi = probe
		}
	}
	return lo, nil
}

// flush writes the tail to the file and trims the file to its exact length. The caller holds the log's append lock.
// flush takes mu, which guards what readers see, only to publish the result.
func (x *sparseIndex) flush(fsys vfs.FS, mu sync.Locker) error {
	if len(x.tail) == 0 && !x.untrimmed {
		return nil
	}
	if err := x.write(fsys); err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	x.dirty, x.untrimmed = true, false
	x.dropTail()
	return nil
}

// dropTail records that the file has all entries.
func (x *sparseIndex) dropTail() {
	x.inFile = x.count()
	if n := len(x.tail); n > 0 && x.width == timeWidth {
		x.floor, _ = entryTime(x.tail[n-timeWidth:])
		x.floorKnown = true
	}
	x.tail = nil // Do not reuse the slice, because readers may hold it.
}

func (x *sparseIndex) write(fsys vfs.FS) error {
	f, err := fsys.OpenWrite(x.path())
	if errors.Is(err, fs.ErrNotExist) {
		f, err = fsys.Create(x.path())
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if len(x.tail) > 0 {
		if _, err := f.WriteAt(x.tail, int64(x.inFile*x.width)); err != nil {
			return err
		}
	}
	if x.untrimmed {
		return f.Truncate(int64(x.bytes()))
	}
	return nil
}

// search returns the number of entries before the first entry for which after is true, as sort.Search does. It
// copies the last of those entries into floor.
func (x *sparseIndex) search(fsys vfs.FS, floor *[timeWidth]byte, after func(entry []byte) bool) (int, error) {
	inTail := len(x.tail) / x.width
	if inTail > 0 && !after(x.tail[:x.width]) {
		return x.inFile + x.searchBlock(x.tail, floor, after), nil
	}
	if x.inFile == 0 {
		return 0, nil
	}
	if n, ok := x.searchCached(floor, after); ok {
		return n, nil
	}
	f, err := fsys.Open(x.path())
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return x.searchFile(f, floor, after)
}

func (x *sparseIndex) searchFile(f vfs.File, floor *[timeWidth]byte, after func(entry []byte) bool) (int, error) {
	var e [timeWidth]byte
	lo, hi := 0, x.inFile // The answer lies in [lo, hi].
	for (hi-lo)*x.width > cachedBlockBytes {
		mid := (lo + hi) / 2
		if _, err := f.ReadAt(e[:x.width], int64(mid*x.width)); err != nil {
			return 0, fmt.Errorf("commitlog: %s: %w", x.path(), noEOF(err))
		}
		if after(e[:x.width]) {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	from := max(lo-1, 0) // Include the preceding entry, which may be the floor.
	to := max(hi, min(x.inFile, from+cachedBlockBytes/x.width))
	buf := make([]byte, (to-from)*x.width)
	if n, err := f.ReadAt(buf, int64(from*x.width)); n < len(buf) {
		return 0, fmt.Errorf("commitlog: %s: %w", x.path(), noEOF(err))
	}
	x.cached, x.cachedFrom = buf, from
	return from + x.searchBlock(buf, floor, after), nil
}

// searchCached searches the cached block, and reports false if the result is not in it. The caller has already ruled
// out the tail.
func (x *sparseIndex) searchCached(floor *[timeWidth]byte, after func(entry []byte) bool) (int, bool) {
	n := len(x.cached) / x.width
	if n == 0 || after(x.cached[:x.width]) {
		return 0, false
	}
	last := x.cached[(n-1)*x.width:]
	if !after(last) && x.cachedFrom+n != x.inFile {
		return 0, false
	}
	return x.cachedFrom + x.searchBlock(x.cached, floor, after), true
}

// searchBlock is search for the entries in b.
func (x *sparseIndex) searchBlock(b []byte, floor *[timeWidth]byte, after func([]byte) bool) int {
	i := sort.Search(len(b)/x.width, func(i int) bool { return after(b[i*x.width:][:x.width]) })
	if i > 0 {
		copy(floor[:], b[(i-1)*x.width:i*x.width])
	}
	return i
}

// last reads the newest entry into e. It reports false if there is none.
func (x *sparseIndex) last(fsys vfs.FS, e *[timeWidth]byte) (bool, error) {
	n, err := x.search(fsys, e, func([]byte) bool { return false })
	return n > 0, err
}

// truncate drops the entries from n on.
func (x *sparseIndex) truncate(n int) {
	if n >= x.count() {
		return
	}
	x.untrimmed = true
	x.cached = nil
	if n > x.inFile {
		// Copy the entries to a new slice, because readers may hold the old one.
		x.tail = append([]byte(nil), x.tail[:(n-x.inFile)*x.width]...)
		return
	}
	x.inFile = n
	x.tail = nil
	x.floorKnown = false
}

// pushOffset appends an entry. Like pushTime, it leaves the existing bytes unchanged, because readers may hold them.
func (x *sparseIndex) pushOffset(rel, pos uint32) {
	x.tail = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(x.tail, rel), pos)
}

func (x *sparseIndex) pushTime(ts int64, rel uint32) {
	x.tail = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(x.tail, uint64(ts)), rel)
}

func entryOffset(e []byte) (rel, pos uint32) {
	return binary.BigEndian.Uint32(e), binary.BigEndian.Uint32(e[4:])
}

func entryTime(e []byte) (ts int64, rel uint32) {
	return int64(binary.BigEndian.Uint64(e)), binary.BigEndian.Uint32(e[8:])
}

// isValidOffsetEntry distinguishes an offset index entry from zeros. No entry has position 0, because the first
// batch is never indexed.
func isValidOffsetEntry(e, first []byte) bool {
	_, pos := entryOffset(e)
	if first == nil {
		return pos != 0
	}
	rel, _ := entryOffset(e)
	rel0, pos0 := entryOffset(first)
	return pos > pos0 && rel > rel0 || (rel == rel0 && pos == pos0)
}

// isValidTimeEntry distinguishes a time index entry from zeros.
func isValidTimeEntry(e, first []byte) bool {
	ts, _ := entryTime(e)
	if first == nil {
		return ts > 0
	}
	ts0, _ := entryTime(first)
	return ts >= ts0
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
