package commitlog

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// scheduledFile is a segment file for a reader that may wait. What it reads from the disk goes through the scheduler.
type scheduledFile struct {
	vfs.File
	ctx context.Context
	// whole describes a load of the whole segment.
	whole load
}

// scheduled returns a handle that reads a segment of the given size in a class. It takes over the caller's reference to h.
// Once ctx has ended, reads no longer wait for their turn.
func (l *Log) scheduled(ctx context.Context, class iosched.Class, h *handle, base model.Offset, size int64) *handle {
	if l.device == nil {
		return h
	}
	wrapper := &handle{File: &scheduledFile{h.File, ctx, load{log: l, file: h, base: base, extent: extent{0, size}, class: class}}}
	wrapper.refs.Store(1)
	return wrapper
}

func (f *scheduledFile) ReadAt(p []byte, off int64) (int, error) {
	x := f.whole
	wanted := min(int64(len(p)), x.end-off)
	switch cached, known := f.Cached(off, wanted); {
	case wanted <= 0:
	case !known:
		return f.readInTurn(p, off)
	case cached < wanted:
		x.extent = extent{off + cached, min(x.end, nextHugePage(off+wanted-1))}
		x.run(f.ctx)
	}
	return f.File.ReadAt(p, off)
}

// readInTurn schedules a read as if it needed the disk, because the system cannot tell.
func (f *scheduledFile) readInTurn(p []byte, off int64) (int, error) {
	pacer := f.whole.log.device.NewPacer(f.whole.class)
	defer pacer.Pause()
	granted, _ := pacer.ReadTurn(f.ctx, int64(len(p)))
	pacer.Count(int64(len(p)) - granted)
	return f.File.ReadAt(p, off)
}

// Fd reports no descriptor, because sendfile would bypass the scheduler.
func (f *scheduledFile) Fd() (uintptr, bool) { return 0, false }

func (f *scheduledFile) Close() error {
	f.whole.file.release()
	return nil
}

// ReadScheduled is [Log.ReadVerified] for a reader of much data. Both the verification and the view read in a class.
func (l *Log) ReadScheduled(ctx context.Context, class iosched.Class, from, limit model.Offset, maxBytes int) (View, error) {
	return l.readIntact(from, limit, func(r readState) (View, error) {
		if l.device != nil {
			r.file = l.scheduled(ctx, class, r.file.acquire(), r.base, r.size)
		}
		return l.readVerified(r, from, limit, maxBytes, true)
	})
}
