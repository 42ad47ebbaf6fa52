package datadir

import (
	"errors"
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Only one syncfs receives a write error. Overlapping and later ones must fail too, and SyncAll must sync each file.
func TestFailedSyncFSIsNotTrustedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		d := &Dir{path: "/", fs: vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
			if o.Kind == vfs.OpSyncFS && calls.Add(1) == 1 {
				time.Sleep(time.Second)
				return syscall.ENOSPC
			}
			return nil
		})}
		first := make(chan error, 1)
		go func() { first <- d.SyncAll() }()
		synctest.Wait()
		for _, err := range []error{d.SyncAll(), <-first} {
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("SyncAll returned %v, want ENOSPC", err)
			}
		}
		if err := d.SyncAll(); err != nil || d.HasSyncFS() || calls.Load() != 2 {
			t.Errorf("the next SyncAll returned %v after %d calls of syncfs in all; HasSyncFS is %v", err, calls.Load(), d.HasSyncFS())
		}
		if err := d.SyncFS(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("a later SyncFS returned %v, want ENOSPC", err)
		}
	})
}

// pastWriteError is a file system with a write error that only the lock file's descriptor is old enough to report.
type pastWriteError struct{ vfs.FS }

func (f pastWriteError) Lock(name string) (io.Closer, error) {
	lock, err := f.FS.Lock(name)
	return lockWithWriteError{lock}, err
}

type lockWithWriteError struct{ io.Closer }

func (lockWithWriteError) SyncFS() error { return syscall.EIO }

func TestSyncFSUsesTheDescriptorOfTheLock(t *testing.T) {
	d := mustOpen(t, vfs.Watch(pastWriteError{vfs.NewMem()}), Identity{Node: 1})
	if err := d.SyncFS(); !errors.Is(err, syscall.EIO) {
		t.Errorf("SyncFS returned %v, want EIO", err)
	}
}
