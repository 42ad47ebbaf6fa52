package commitlog

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// maxLoadBytes is the most that one load reads.
const maxLoadBytes = iosched.MaxWindow

// nextHugePage returns the first multiple of [vfs.HugePage] after a position.
func nextHugePage(position int64) int64 { return (position/vfs.HugePage + 1) * vfs.HugePage }

// load reads a part of a segment into the page cache.
type load struct {
	log  *Log
	file *handle
	base model.Offset
	extent
	class iosched.Class
	// ifUnawaited is [device.Load.IfUnawaited].
	ifUnawaited func()
}

// start is [device.Device.StartLoad].
func (x *load) start(w Waker) {
	x.log.device.StartLoad(&device.Load{File: x.file, From: x.position, To: x.end, Class: x.class, Begin: x.begin, IfUnawaited: x.ifUnawaited}, w)
}

func (x *load) begin() func(context.Context) {
	x.file.acquire() // The caller has a reference, so this succeeds.
	x.file.hasLoaded.Store(true)
	return func(ctx context.Context) {
		x.run(ctx)
		x.file.release()
	}
}

// run reads the bytes in turns. It reports no error, because the reader's own read does.
func (x *load) run(ctx context.Context) {
	l := x.log
	l.forgetChecked(x.file, x.extent)
	pacer := l.device.NewPacer(x.class)
	var err error
	for at := x.position; at < x.end && err == nil; {
		var n int64
		if n, err = pacer.ReadTurn(ctx, min(x.end, nextHugePage(at))-at); err == nil {
			err = x.file.Load(at, n)
		}
		at += n
	}
	pacer.Pause()
	// If a load has no effect, a fetch that waited for it would start another, forever.
	if cached, _ := x.file.Cached(x.position, 1); err != nil || cached == 0 {
		x.file.loadFailed.Store(true)
	}
	l.device.KeepCached(device.Loaded{FS: l.fs, Path: l.path(x.base, logSuffix), From: x.position, Size: x.size(), Class: x.class})
}
