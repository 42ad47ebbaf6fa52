package vfs

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// POSIX_FADV_WILLNEED fills the cache with single pages. Allocating, copying and sending those costs about four times the
// CPU time of the large folios that the kernel's readahead uses. A fault in a mapping that asks for huge pages is the only
// call that reads an exact range into a large folio.

// loadHugePage tries to read the [HugePage] bytes at an aligned offset into one folio, and reports whether they are cached.
func (f osFile) loadHugePage(off int64) bool {
	f.cache.checkReadahead.Do(func() { f.cache.loadsHugePages = os.Getpagesize() == pageSize && f.readaheadIsBelow(HugePage) })
	if !f.cache.loadsHugePages || f.faultHugePage(off) != nil {
		return false
	}
	cached, _ := f.Cached(off, HugePage)
	return cached == HugePage
}

// faultHugePage leaves a mark on the first page, at which the next read would start the kernel's readahead. The read in
// awaitAdvice clears the mark without that effect, because it goes through another open file than the fault did, and because
// the readahead size does not reach past the huge page.
func (f osFile) faultHugePage(off int64) error {
	fd, err := unix.Open(fmt.Sprint("/proc/self/fd/", f.fd), unix.O_RDONLY|unix.O_CLOEXEC|noAccessTime, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	mapped, err := unix.Mmap(fd, off, HugePage, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(mapped) }()
	for _, advice := range []int{unix.MADV_HUGEPAGE, unix.MADV_RANDOM} { // Without the second, a fault reads two huge pages.
		if err := unix.Madvise(mapped, advice); err != nil {
			return err
		}
	}
	return unix.Madvise(mapped[:pageSize], unix.MADV_POPULATE_READ) // Unlike an access, it returns a read error.
}

// readaheadIsBelow reports whether the readahead size of the file's device is known, and less than a number of bytes.
func (f osFile) readaheadIsBelow(bytes int) bool {
	var st unix.Stat_t
	if unix.Fstat(int(f.fd), &st) != nil {
		return false
	}
	kib, known := deviceSetting(&st, "bdi/read_ahead_kb")
	return known && kib<<10 < bytes
}
