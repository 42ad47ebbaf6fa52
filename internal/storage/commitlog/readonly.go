package commitlog

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// OpenReadOnly opens a log directory, such as a backup, without recovering or changing it.
// Only [Scrubber.Scrub], [Repairer.ReadReplacement], [Log.RemovedEnd] and [Log.Close] may be called.
func OpenReadOnly(fsys vfs.FS, dir string) (*Log, error) {
	o := newOpener(readOnlyFS{fsys}, dir, Options{})
	l := o.Log
	ls, err := l.list()
	if err == nil && len(ls.logs) == 0 {
		err = errors.New("no segment files")
	}
	if err != nil {
		return nil, l.wrap("open", err)
	}
	_, state, err := o.readState(ls)
	if err == nil {
		l.state.Store(state)
		err = o.adoptListing(ls)
	}
	if err != nil {
		return nil, l.wrap("open", err)
	}
	state.NoteOpened(l.segmentSizes(), true) // The state may have been copied before or after the segments.
	// A copy of a running broker's directory may end with an incomplete batch.
	end, err := o.readEnd(l.active())
	l.mu.start, l.mu.end = ls.logs[0], max(end, l.active().base)
	if err := unlessMalformed(err); err != nil {
		l.Close()
		return nil, l.wrap("open", err)
	}
	return l, nil
}

// readOnlyFS opens segments for reading only, so that a backup may be on a read-only mount.
type readOnlyFS struct{ vfs.FS }

func (f readOnlyFS) OpenWrite(name string) (vfs.File, error) { return f.Open(name) }
