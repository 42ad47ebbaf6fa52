package commitlog

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// maxLoadBytes is the most that one load reads.
	maxLoadBytes = iosched.MaxWindow
	// maxLoads limits the goroutines that load for the fetches of one class. They fill the largest window.
	maxLoads = iosched.MaxWindow / iosched.Piece
	// maxLoadsToPrefetch is the number of loads from which the disk is busy without reading ahead. Reading ahead in very many
	// partitions would only evict bytes before they are fetched.
	maxLoadsToPrefetch = 4
	// maxBytesAhead is how far ahead of a reader its segment is loaded. It keeps two huge pages in flight.
	maxBytesAhead = 2 * vfs.HugePage
)

// Device is what the logs on one disk share: its scheduler, and the loads that bring cold records into the page cache.
type Device struct {
	*iosched.Scheduler
	coldBytes int64
	start     func(task func(context.Context))
	// keptBuffers counts the views that hold their bytes in memory.
	keptBuffers atomic.Int32
	mu          struct {
		lockorder.Mutex[lockorder.Loads]
		// loading are the loads that run in goroutines of their own, the oldest first.
		loading [iosched.Classes][]*load
		// loaded is what all loads have put in the page cache, the oldest first.
		loaded      []loadedExtent
		loadedBytes int64
		// extentsByPath counts the elements of loaded for each file that is being replayed.
		extentsByPath map[string]int
	}
}

// loadedExtent names its file by path, so that it keeps neither the file open nor a deleted log in memory.
type loadedExtent struct {
	fs   vfs.FS
	path string
	extent
	class iosched.Class
}

// isReplayed reports whether a fetch may continue after the extent. Background work loads nothing ahead.
func (e loadedExtent) isReplayed() bool { return e.class != iosched.Background }

// charge is at least a piece, which limits the length of the list.
func (e loadedExtent) charge() int64 { return max(e.size(), iosched.Piece) }

// NewDevice returns a Device. Of what it reads from the disk, only the last coldBytes stay in the page cache. The kernel
// would otherwise make room for a long replay by evicting the tails that live consumers need. start runs a task in a new
// goroutine, and must not block.
func NewDevice(s *iosched.Scheduler, coldBytes int64, start func(task func(context.Context))) *Device {
	d := &Device{Scheduler: s, coldBytes: coldBytes, start: start}
	d.mu.extentsByPath = map[string]int{}
	return d
}

// hasRoomAhead reports whether every file that is being replayed can have pages loaded before they are needed. With more
// files, those pages would be evicted first, and read twice.
func (d *Device) hasRoomAhead() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return int64(len(d.mu.extentsByPath))*(maxBytesAhead+vfs.HugePage) <= d.coldBytes
}

// nextHugePage returns the first multiple of [vfs.HugePage] after a position.
func nextHugePage(position int64) int64 { return (position/vfs.HugePage + 1) * vfs.HugePage }

// load reads a part of a segment into the page cache.
type load struct {
	log  *Log
	file *handle
	base model.Offset
	extent
	class  iosched.Class
	wakers []Waker // Guarded by the device's lock.
}

// await arranges for w to be woken when the first bytes of x have been loaded, or when there is room for another load.
func (d *Device) await(x *load, w Waker) {
	d.mu.Lock()
	awaited := d.findLocked(x.file, x.position)
	switch running := d.mu.loading[x.class]; {
	case awaited != nil:
	case len(running) >= maxLoads:
		awaited = running[0]
	default:
		awaited = x
		d.addLocked(x)
	}
	if !slices.Contains(awaited.wakers, w) {
		awaited.wakers = append(awaited.wakers, w)
	}
	d.mu.Unlock()
	if awaited == x {
		d.start(x.runAndWake)
	}
}

// prefetch starts a load that no fetch waits for yet, unless the disk has enough to do.
func (d *Device) prefetch(x *load) {
	d.mu.Lock()
	wanted := len(d.mu.loading[x.class]) < maxLoadsToPrefetch && d.findLocked(x.file, x.position) == nil
	if wanted {
		d.addLocked(x)
	}
	d.mu.Unlock()
	if wanted {
		d.start(x.runAndWake)
	}
}

func (d *Device) addLocked(x *load) {
	x.file.acquire() // The caller has a reference, so this succeeds.
	x.file.hasLoaded.Store(true)
	d.mu.loading[x.class] = append(d.mu.loading[x.class], x)
}

func (d *Device) findLocked(h *handle, position int64) *load {
	for _, loads := range d.mu.loading {
		for _, x := range loads {
			if x.file == h && x.position <= position && position < x.end {
				return x
			}
		}
	}
	return nil
}

// skipLoading returns the first position from the given one that is not being loaded.
func (d *Device) skipLoading(h *handle, position int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	for x := d.findLocked(h, position); x != nil; x = d.findLocked(h, position) {
		position = x.end
	}
	return position
}

// firstLoading returns the first position in e that is being loaded, or the end of e.
func (d *Device) firstLoading(h *handle, e extent) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, loads := range d.mu.loading {
		for _, x := range loads {
			if x.file == h && x.end > e.position {
				e.end = min(e.end, max(x.position, e.position))
			}
		}
	}
	return e.end
}

func (x *load) runAndWake(ctx context.Context) {
	d := x.log.device
	x.run(ctx)
	x.file.release()
	d.mu.Lock()
	d.mu.loading[x.class] = slices.DeleteFunc(d.mu.loading[x.class], func(y *load) bool { return y == x })
	wakers := x.wakers
	d.mu.Unlock()
	for _, w := range wakers {
		w.Wake()
	}
}

// run reads the bytes in the pieces that the scheduler admits. It reports no error, because the reader's own read does.
func (x *load) run(ctx context.Context) {
	l, d := x.log, x.log.device
	l.forgetChecked(x.file, x.extent)
	stream := d.Stream(x.class)
	var err error
	for at := x.position; at < x.end && err == nil; {
		var n int64
		if n, err = stream.Next(ctx, min(x.end, nextHugePage(at))-at); err == nil {
			err = x.file.Load(at, n)
			d.Count(x.class, n)
		}
		at += n
	}
	stream.Pause()
	// If a load has no effect, a fetch that waited for it would start another, forever.
	if cached, _ := x.file.Cached(x.position, 1); err != nil || cached == 0 {
		x.file.loadFailed.Store(true)
	}
	d.keepCached(loadedExtent{l.fs, l.path(x.base, logSuffix), x.extent, x.class})
}

// keepCached adds to what has been loaded, and evicts what no longer fits.
func (d *Device) keepCached(e loadedExtent) {
	d.mu.Lock()
	d.mu.loaded, d.mu.loadedBytes = append(d.mu.loaded, e), d.mu.loadedBytes+e.charge()
	if e.isReplayed() {
		d.mu.extentsByPath[e.path]++
	}
	n := 0
	for ; d.mu.loadedBytes > d.coldBytes && n < len(d.mu.loaded)-1; n++ {
		oldest := d.mu.loaded[n]
		d.mu.loadedBytes -= oldest.charge()
		if !oldest.isReplayed() {
			continue
		}
		if d.mu.extentsByPath[oldest.path]--; d.mu.extentsByPath[oldest.path] == 0 {
			delete(d.mu.extentsByPath, oldest.path)
		}
	}
	evicted := d.mu.loaded[:n]
	d.mu.loaded = d.mu.loaded[n:]
	d.mu.Unlock()
	for _, e := range evicted {
		if f, err := e.fs.Open(e.path); err == nil { // The pages of a deleted file are freed anyway.
			f.Evict(e.position, e.size())
			f.Close()
		}
	}
}
