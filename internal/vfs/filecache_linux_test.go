package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestPageCacheOfARealFile(t *testing.T) {
	const size, mib = 16 << 20, 1 << 20
	name := filepath.Join(t.TempDir(), "f")
	if err := WriteFile(OS{}, name, make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	f, err := OS{}.OpenWrite(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if n, known := f.Cached(100, size-100); known && n != size-100 {
		t.Errorf("%d bytes are cached after the write", n)
	}
	f.Evict(0, size)
	before, known := f.Cached(0, size) // A tmpfs cannot evict.
	if err := f.Load(mib+100, mib-100); err != nil {
		t.Fatal(err)
	}
	if n, _ := f.Cached(mib+100, 4*mib); known && before == 0 && n != mib-100 {
		t.Errorf("%d bytes are cached, want exactly those that were loaded", n)
	}

	version := f.Version()
	if _, err := f.WriteAt([]byte{1}, size); err != nil || f.Version() != version {
		t.Errorf("a write through the file counts as one from outside (%v)", err)
	}
	if err := os.Chtimes(name, time.Time{}, time.Now().Add(time.Second)); err != nil || f.Version() == version {
		t.Errorf("a later modification was not noticed (%v)", err)
	}
}

func TestReadFromTheDiskChangesTheVersion(t *testing.T) {
	const size = 1 << 20
	name := filepath.Join(t.TempDir(), "f")
	if err := WriteFile(OS{}, name, make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	f, err := OS{}.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	version, buf := f.Version(), make([]byte, size)
	if _, err := f.ReadAt(buf, 0); err != nil || f.Version() != version {
		t.Errorf("a read from the page cache changed the version (%v)", err)
	}
	if f.(osFile).readWithoutWaiting(buf, 0); f.Version() != version {
		t.Error("a read from the page cache changed the version, as on a kernel without cachestat")
	}
	f.Evict(0, size)
	cached, known := f.Cached(0, size) // A tmpfs cannot evict.
	if _, err := f.ReadAt(buf, 0); err != nil || known && cached == 0 && f.Version() == version {
		t.Errorf("a read from the disk was not noticed (%v)", err)
	}
}

// badPage is a file in which the page with this number cannot be read.
type badPage int64

func (p badPage) ReadAt(b []byte, off int64) (int, error) {
	if off/pageSize == int64(p) {
		return 0, syscall.EIO
	}
	return len(b), nil
}

func TestLoadReportsAnUnreadableFirstPage(t *testing.T) {
	if err := awaitAdvice(badPage(3), 3*pageSize, 1<<20); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the page's error", err)
	}
}

// If a load left the kernel a reason to read ahead, fetches would get pages from the disk without knowing it.
func TestReadsOfLoadedHugePagesStartNoReadahead(t *testing.T) {
	const size = 8 * HugePage
	name := filepath.Join(t.TempDir(), "f")
	if err := WriteFile(OS{}, name, make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	f, err := OS{}.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.Evict(0, size)
	before, known := f.Cached(0, size) // A tmpfs cannot evict.
	for off := int64(0); off < size/2; off += HugePage {
		if err := f.Load(off, HugePage); err != nil {
			t.Fatal(err)
		}
		if _, err := f.ReadAt(make([]byte, HugePage), off); err != nil {
			t.Fatal(err)
		}
		if n, _ := f.Cached(off+HugePage, pageSize); known && before == 0 && n != 0 {
			t.Errorf("the page after the load at %d is cached", off)
		}
	}
	if err := f.Load(size, HugePage); err == nil {
		t.Error("a load past the end of the file succeeded")
	}
}
