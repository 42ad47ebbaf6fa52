package objstore

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// hungFS is a mount whose server is gone until resumed is closed.
type hungFS struct {
	vfs.FS
	resumed chan struct{}
	calls   atomic.Int32
}

func (f *hungFS) hang() vfs.FS {
	f.calls.Add(1)
	<-f.resumed
	return f.FS
}

func (f *hungFS) Create(name string) (vfs.File, error)    { return f.hang().Create(name) }
func (f *hungFS) Open(name string) (vfs.File, error)      { return f.hang().Open(name) }
func (f *hungFS) ReadDir(name string) ([]vfs.Info, error) { return f.hang().ReadDir(name) }
func (f *hungFS) Remove(name string) error                { return f.hang().Remove(name) }

func TestHungDirectoryHonorsContexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mount := &hungFS{FS: vfs.NewMem(), resumed: make(chan struct{})}
		s := NewDirectory(mount, "/archive")
		requests := []func(context.Context) error{
			func(ctx context.Context) error { return s.Put(ctx, "key", Bytes([]byte("content"))) },
			func(ctx context.Context) error { return s.Put(ctx, "empty", Bytes(nil)) },
			func(ctx context.Context) error { _, err := s.Get(ctx, "key", 0, 1); return err },
			func(ctx context.Context) error { _, err := s.List(ctx, "", ""); return err },
			func(ctx context.Context) error { return s.Delete(ctx, "other") },
		}
		for i := range 2 * maxDetached {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := requests[i%len(requests)](ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("request %d: %v", i, err)
			}
			cancel()
		}
		if n := mount.calls.Load(); n != maxDetached {
			t.Errorf("%d calls hang, want %d", n, maxDetached)
		}
		close(mount.resumed)
		synctest.Wait()
		if left, err := s.List(t.Context(), "", ""); err != nil || len(left) > 0 {
			t.Errorf("the abandoned requests have left %v, %v", left, err)
		}
	})
}
