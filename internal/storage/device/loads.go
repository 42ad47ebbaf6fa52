package device

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	// maxLoads limits the goroutines that load for the fetches of one class. They fill the largest window.
	maxLoads = iosched.MaxWindow / iosched.Piece
	// maxLoadsToPrefetch is the number of loads from which nothing is read ahead. A fetch starts them for all its partitions at
	// once, and they must keep the disk busy until its response has been sent. The other half is left to fetches that wait.
	maxLoadsToPrefetch = maxLoads / 2
	// MaxBytesAhead is how far ahead of a reader its file is loaded. It keeps two huge pages in flight.
	MaxBytesAhead = 2 * vfs.HugePage
)

// Waker is a waiting fetch. Wake may be called late, and must not block.
type Waker interface{ Wake() }

// Load is a part of a file that a goroutine reads into the page cache.
type Load struct {
	File     vfs.File
	From, To int64
	Class    iosched.Class
	// Begin is called if the load is wanted, and must not block. It returns what the goroutine runs.
	Begin func() func(context.Context)
	// IfUnawaited, if not nil, is called in that goroutine after the load, unless a fetch has come to wait for it. A device
	// makes one such call at a time.
	IfUnawaited func()
	wakers      []Waker
}

// Loaded is a part of a file that was read into the page cache. It names its file by path, so that it keeps neither the file
// open nor a deleted log in memory.
type Loaded struct {
	FS         vfs.FS
	Path       string
	From, Size int64
	Class      iosched.Class
}

// isReplayed reports whether a fetch may continue after it. Background work loads nothing ahead.
func (e Loaded) isReplayed() bool { return e.Class != iosched.Background }

// charge is at least a piece, which limits the length of the list.
func (e Loaded) charge() int64 { return max(e.Size, iosched.Piece) }

type loads struct {
	lockorder.Mutex[lockorder.Loads]
	// running and loaded have the oldest first.
	running     [iosched.Classes][]*Load
	loaded      []Loaded
	loadedBytes int64
	// extentsByPath counts the elements of loaded for each file that is being replayed.
	extentsByPath map[string]int
}

// HasRoomAhead reports whether every file that is being replayed can have pages loaded before they are needed. With more
// files, those pages would be evicted first, and read twice.
func (d *Device) HasRoomAhead() bool {
	d.loads.Lock()
	defer d.loads.Unlock()
	return int64(len(d.loads.extentsByPath))*(MaxBytesAhead+vfs.HugePage) <= d.opts.ColdBytes
}

// StartLoad arranges for w to be woken when the first bytes of x have been loaded, or when there is room for another load. If w
// is nil, x is started only if the disk has little to do.
func (d *Device) StartLoad(x *Load, w Waker) {
	var run func(context.Context)
	d.loads.Lock()
	awaited := d.loads.find(x.File, x.From)
	switch running := d.loads.running[x.Class]; {
	case awaited != nil:
	case len(running) >= maxLoads || w == nil && len(running) >= maxLoadsToPrefetch:
		awaited = running[0]
	default:
		awaited, d.loads.running[x.Class] = x, append(running, x)
		run = x.Begin()
	}
	if w != nil && !slices.Contains(awaited.wakers, w) {
		awaited.wakers = append(awaited.wakers, w)
	}
	d.loads.Unlock()
	if run != nil {
		d.opts.Start(func(ctx context.Context) {
			run(ctx)
			d.finishLoad(x)
			if len(x.wakers) == 0 && x.IfUnawaited != nil {
				d.runAlone(ctx, x.IfUnawaited)
			}
		})
	}
}

func (d *Device) finishLoad(x *Load) {
	d.loads.Lock()
	d.loads.running[x.Class] = slices.DeleteFunc(d.loads.running[x.Class], func(y *Load) bool { return y == x })
	d.loads.Unlock()
	for _, w := range x.wakers {
		w.Wake()
	}
}

// runAlone keeps work that no fetch waits for to one core, and from repeating what the previous call is still doing.
func (d *Device) runAlone(ctx context.Context, work func()) {
	select {
	case d.unawaitedWork <- struct{}{}:
		work()
		<-d.unawaitedWork
	case <-ctx.Done():
	}
}

func (l *loads) find(f vfs.File, position int64) *Load {
	for _, running := range l.running {
		for _, x := range running {
			if x.File == f && x.From <= position && position < x.To {
				return x
			}
		}
	}
	return nil
}

// SkipLoading returns the first position from the given one that is not being loaded.
func (d *Device) SkipLoading(f vfs.File, position int64) int64 {
	d.loads.Lock()
	defer d.loads.Unlock()
	for x := d.loads.find(f, position); x != nil; x = d.loads.find(f, position) {
		position = x.To
	}
	return position
}

// FirstLoading returns the first position in a range that is being loaded, or the end of the range.
func (d *Device) FirstLoading(f vfs.File, from, to int64) int64 {
	d.loads.Lock()
	defer d.loads.Unlock()
	for _, running := range d.loads.running {
		for _, x := range running {
			if x.File == f && x.To > from {
				to = min(to, max(x.From, from))
			}
		}
	}
	return to
}

// KeepCached adds to what has been loaded, and evicts what no longer fits.
func (d *Device) KeepCached(e Loaded) {
	l := &d.loads
	l.Lock()
	l.loaded, l.loadedBytes = append(l.loaded, e), l.loadedBytes+e.charge()
	if e.isReplayed() {
		l.extentsByPath[e.Path]++
	}
	n := 0
	for ; l.loadedBytes > d.opts.ColdBytes && n < len(l.loaded)-1; n++ {
		oldest := l.loaded[n]
		l.loadedBytes -= oldest.charge()
		if !oldest.isReplayed() {
			continue
		}
		if l.extentsByPath[oldest.Path]--; l.extentsByPath[oldest.Path] == 0 {
			delete(l.extentsByPath, oldest.Path)
		}
	}
	evicted := l.loaded[:n]
	l.loaded = l.loaded[n:]
	l.Unlock()
	for _, e := range evicted {
		if f, err := e.FS.Open(e.Path); err == nil { // The pages of a deleted file are freed anyway.
			f.Evict(e.From, e.Size)
			f.Close()
		}
	}
}
