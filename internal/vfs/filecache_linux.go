package vfs

import (
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// maxAdvice is the size of one request to load pages. The kernel ignores what exceeds the device's readahead size, which is
// this much by default.
const maxAdvice = 128 << 10

// cacheState is what an open file remembers for [FileCache].
type cacheState struct {
	identify       sync.Once
	seesCache      bool
	checkReadahead sync.Once
	loadsHugePages bool
	// wroteAt is when the last write through this file ended, and outside is the last modification time that was later. Both
	// are in Unix nanoseconds.
	wroteAt, outside atomic.Int64
	// diskReads counts the reads that missed the page cache, once countsDiskReads is set.
	diskReads       atomic.Int64
	countsDiskReads atomic.Bool
}

func (f osFile) ReadAt(b []byte, off int64) (int, error) {
	if !f.cache.countsDiskReads.Load() || !f.seesCache() {
		return f.File.ReadAt(b, off)
	}
	// Without cachestat, Cached takes three system calls. A read that may not wait takes none more than the read itself. It
	// is only second best, because newer kernels start their readahead for it, and a fast disk may finish that in time.
	if !thisKernel().cachestat && f.readWithoutWaiting(b, off) {
		return len(b), nil
	}
	if cached, known := f.Cached(off, int64(len(b))); known && cached < int64(len(b)) {
		f.cache.diskReads.Add(1) // This must precede the read, whose pages another goroutine can find at once.
	}
	return f.File.ReadAt(b, off)
}

// readWithoutWaiting tries to fill b from the page cache.
func (f osFile) readWithoutWaiting(b []byte, off int64) (filled bool) {
	n, err := unix.Preadv2(int(f.fd), [][]byte{b}, off, unix.RWF_NOWAIT)
	if err == unix.EAGAIN || err == nil && n < len(b) {
		f.cache.diskReads.Add(1)
	}
	return err == nil && n == len(b)
}

func (f osFile) WriteAt(b []byte, off int64) (int, error) {
	f.cache.wroteAt.Store(math.MaxInt64)
	n, err := f.File.WriteAt(b, off)
	f.cache.wroteAt.Store(time.Now().UnixNano())
	if Classify(err) == FailedDisk {
		// To write part of a page that is not cached, the kernel reads it first, and reports a failure of that read as the write's.
		for _, at := range [...]int64{max(0, off-1), (off + int64(len(b)) - 1) &^ (BlockSize - 1)} {
			if _, readErr := f.File.ReadAt(make([]byte, 1), at); IsUnreadable(readErr) {
				return n, readErr
			}
		}
	}
	return n, err
}

func (f osFile) Version() int64 {
	f.cache.countsDiskReads.Store(true)
	return f.lastOutsideWrite() + f.cache.diskReads.Load()
}

func (f osFile) lastOutsideWrite() int64 {
	var st unix.Stat_t
	if unix.Fstat(int(f.fd), &st) != nil {
		return f.cache.outside.Add(1)
	}
	// wroteAt is loaded second, so it covers any write through this file that the modification time includes.
	if modified := st.Mtim.Nano(); modified > f.cache.wroteAt.Load() {
		f.cache.outside.Store(modified)
	}
	return f.cache.outside.Load()
}

// seesCache is [Capabilities.SeesCache] for the file's file system.
func (f osFile) seesCache() bool {
	f.cache.identify.Do(func() {
		var st unix.Statfs_t
		f.cache.seesCache = unix.Fstatfs(int(f.fd), &st) == nil && capabilitiesOf(uint32(st.Type), thisKernel()).SeesCache
	})
	return f.cache.seesCache
}

func (f osFile) Cached(off, n int64) (int64, bool) {
	if !f.seesCache() || n <= 0 {
		return 0, f.seesCache()
	}
	page := int64(os.Getpagesize())
	first, end := off/page, (off+n+page-1)/page
	// cachestat is the cheaper call, but it only counts. It sees nothing through an overlay.
	var stat unix.Cachestat_t
	span := unix.CachestatRange{Off: uint64(off), Len: uint64(n)}
	if thisKernel().cachestat && unix.Cachestat(uint(f.fd), &span, &stat, 0) == nil && int64(stat.Cache) >= end-first {
		return n, true
	}
	missing, ok := f.firstMissingPage(first, end, page)
	return min(max(missing*page-off, 0), n), ok
}

// firstMissingPage returns the number of the first page in [from, end) that is not cached, or end.
func (f osFile) firstMissingPage(from, end, page int64) (missing int64, ok bool) {
	var resident [1024]byte
	for from < end {
		pages := min(end-from, int64(len(resident)))
		if !mincore(int(f.fd), from*page, unix.MAP_SHARED, resident[:pages]) {
			return 0, false
		}
		for _, flags := range resident[:pages] {
			if flags&1 == 0 {
				return from, true
			}
			from++
		}
	}
	return end, true
}

func (f osFile) Load(off, n int64) error {
	end := off + n
	loaded := off%HugePage == 0 && n == HugePage && f.loadHugePage(off)
	for at := off; at < end && !loaded; at += maxAdvice {
		_ = unix.Fadvise(int(f.fd), at, min(maxAdvice, end-at), unix.FADV_WILLNEED) // The reads below do not depend on it.
	}
	return awaitAdvice(f.File, off, end)
}

// awaitAdvice waits for the reads that the advice has started, by reading the last byte of each request. It reads the first
// byte of the range too: a failed read leaves its page in the cache without contents, and a caller that has found that page
// missing would otherwise load it again and again without seeing the error.
func awaitAdvice(f io.ReaderAt, off, end int64) (err error) {
	var b [1]byte
	if off < end {
		_, err = f.ReadAt(b[:], off)
	}
	for at := off; at < end && err == nil; at += maxAdvice {
		_, err = f.ReadAt(b[:], min(at+maxAdvice, end)-1)
	}
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (f osFile) Evict(off, n int64) { _ = unix.Fadvise(int(f.fd), off, n, unix.FADV_DONTNEED) }
