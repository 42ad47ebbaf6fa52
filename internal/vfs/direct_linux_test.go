package vfs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
)

// A write that the file system rejects as misaligned must go through the page cache instead.
func TestDirectWriterFallsBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	f, err := OS{}.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	w := NewDirectWriter(f)
	block := AlignedBuffer(bytes.Repeat([]byte{'a'}, BlockSize+1)[1:], BlockSize)
	if misalignment(block) != 0 {
		t.Fatal("the buffer is not aligned")
	}
	if _, err := w.WriteAt(block, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := w.WriteAt([]byte("odd"), BlockSize); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != string(block)+"odd" {
		t.Errorf("the file has %d bytes; error %v", len(got), err)
	}
}

// The collector must be able to run, and to move stacks, around a write that has given up its processor.
func TestDurableWriteBesideGarbageCollection(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	f, err := Watch(OS{}).Create(path)
	if err != nil {
		t.Fatal(err)
	}
	w, want := NewDirectWriter(f), ""
	var collections sync.WaitGroup
	defer collections.Wait()
	for i, size := range []int{BlockSize, 8 * BlockSize, BlockSize, 3} { // The last write is misaligned.
		b := AlignedBuffer(bytes.Repeat([]byte{byte('a' + i)}, size), size)
		collections.Go(runtime.GC)
		if err := w.WriteDurably(b, int64(len(want))); err != nil {
			t.Fatal(err)
		}
		want += string(b)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("the file has %d bytes, want %d; error %v", len(got), len(want), err)
	}
	if f.Close(); !errors.Is(w.WriteDurably([]byte("a"), 0), os.ErrClosed) {
		t.Error("a closed file was written")
	}
	if f, err = (OS{}).Open(path); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := writeDurably(f, []byte("a"), 0); !errors.Is(err, syscall.EBADF) {
		t.Errorf("a write to a file that is open for reading: %v", err)
	}
}
