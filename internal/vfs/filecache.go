package vfs

// HugePage is the size and the alignment of the ranges that [FileCache.Load] reads with the least CPU time.
const HugePage = 2 << 20

// FileCache is the part of a [File] that concerns the operating system's cache of its contents.
type FileCache interface {
	// Cached returns how many of the n bytes at off precede the first page that is not in the cache. known is false if the
	// system cannot tell, or if the file system has a cache of its own.
	Cached(off, n int64) (cached int64, known bool)
	// Load reads n bytes at off into the cache, without the kernel's readahead, and waits for them.
	Load(off, n int64) error
	// Evict asks the system to drop n bytes at off from the cache.
	Evict(off, n int64)
	// Version returns a value that changes when the cached contents may have changed without the caller's knowledge:
	//
	//   - The file is modified other than through this File. On a real file system that relies on the modification time, so
	//     a write through this File hides earlier ones that no call saw.
	//   - After the first call, a ReadAt needs the disk. The kernel then also reads pages that were not requested.
	Version() int64
}
