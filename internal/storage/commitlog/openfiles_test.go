package commitlog

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// limitedFS is a file system with a limit on open files.
type limitedFS struct {
	vfs.FS
	limit int
	mu    sync.Mutex
	open  int
	peak  int
}

type limitedFile struct {
	vfs.File
	from *limitedFS
}

func (s *limitedFS) take(do func() (vfs.File, error)) (vfs.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open >= s.limit {
		return nil, syscall.EMFILE
	}
	f, err := do()
	if err != nil {
		return nil, err
	}
	s.open++
	s.peak = max(s.peak, s.open)
	return &limitedFile{f, s}, nil
}

func (s *limitedFS) Open(name string) (vfs.File, error) {
	return s.take(func() (vfs.File, error) { return s.FS.Open(name) })
}

func (s *limitedFS) OpenWrite(name string) (vfs.File, error) {
	return s.take(func() (vfs.File, error) { return s.FS.OpenWrite(name) })
}

func (s *limitedFS) Create(name string) (vfs.File, error) {
	return s.take(func() (vfs.File, error) { return s.FS.Create(name) })
}

func (s *limitedFS) SyncDir(name string) error {
	_, err := s.take(func() (vfs.File, error) { return nil, s.FS.SyncDir(name) })
	if err == nil {
		s.mu.Lock()
		s.open--
		s.mu.Unlock()
	}
	return err
}

func (f *limitedFile) Close() error {
	f.from.mu.Lock()
	f.from.open--
	f.from.mu.Unlock()
	return f.File.Close()
}

// Many logs with many segments are written, read, synced and checkpointed concurrently with few descriptors. Nothing
// fails, and the open files stay within the configured limit, or the system's if that is lower.
func TestOpenFilesStayWithinLimit(t *testing.T) {
	for _, c := range []struct{ bound, system int }{{20, 1000}, {1000, 40}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			disk := &limitedFS{FS: vfs.NewMem(), limit: c.system}
			files := NewFiles(disk, c.bound)
			var all sync.WaitGroup
			for i := range 8 {
				all.Go(func() { manySegments(t, files, fmt.Sprintf("/d%d", i), uint64(i)) })
			}
			all.Wait()
			if n := files.mu.open.Len(); n != 0 || disk.open != 0 {
				t.Errorf("%d files known, %d open after all logs were closed", n, disk.open)
			}
			// In addition to its segment files, each log may have one file in use and one index open.
			if disk.peak > c.bound+3*8 {
				t.Errorf("%d files were open", disk.peak)
			}
		})
	}
}

func manySegments(t *testing.T, fs vfs.FS, dir string, seed uint64) {
	if err := fs.MkdirAll(dir); err != nil {
		t.Error(err)
		return
	}
	l, err := Open(fs, dir, Options{SegmentBytes: 400})
	if err != nil {
		t.Error(err)
		return
	}
	defer l.Close()
	rng := rand.New(rand.NewPCG(seed, 1))
	var want [][]byte
	for i := range 300 {
		b := makeBatch(1, 100, int64(i), 0)
		if _, _, err := l.Append(b, 0, testNow); err != nil {
			t.Error(err)
			return
		}
		want = append(want, b)
		at := rng.IntN(len(want))
		v, err := l.Read(model.Offset(at), l.End(), 1, true)
		if err != nil {
			t.Error(err)
			return
		}
		if got, err := v.Bytes(nil); err != nil || !bytes.Equal(got, want[at]) {
			t.Errorf("offset %d: %x %v", at, got, err)
		}
		v.Close()
		switch i % 30 {
		case 10:
			err = l.Sync()
		case 20:
			_, err = l.Checkpoint(nil)
		}
		if err != nil {
			t.Error(err)
			return
		}
	}
}
