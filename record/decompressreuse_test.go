package record

import (
	"bytes"
	"testing"
)

func TestSmallZstdBatchLeavesTheBufferItsCapacity(t *testing.T) {
	want := []byte("records")
	src, err := Compress(Zstd, DefaultLevel, nil, want)
	if err != nil {
		t.Fatal(err)
	}
	buf := &Buffer{b: make([]byte, 0, 4*minBuffer)}
	if err := decompressZstd(buf, src, DefaultMaxDecompressed); err != nil || !bytes.Equal(buf.b, want) || cap(buf.b) != 4*minBuffer {
		t.Errorf("%q in a buffer of %d bytes: %v", buf.b, cap(buf.b), err)
	}
}
