package vfs

import (
	"bytes"
	"os"
	"path/filepath"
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
