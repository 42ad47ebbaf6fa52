package record_test

import (
	"bytes"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/zstd"

	"github.com/barnabas-log/barnabas/record"
)

// Decoders that one synctest bubble leaves in the pools work in the next bubble, and outside.
func TestPoolsWorkAcrossSynctestBubbles(t *testing.T) {
	var stream bytes.Buffer // The frame has no content size, so it is decompressed as a stream.
	z, err := zstd.NewWriter(&stream)
	if err != nil {
		t.Fatal(err)
	}
	_, err = z.Write(make([]byte, 1<<20))
	if err := errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	use := func(t *testing.T) {
		for c := record.Gzip; c <= record.Zstd; c++ {
			for _, n := range []int{1, 500} { // The first batch fits in one window, and the second does not.
				if _, err := record.Check(fill(t, c, n, 1000), record.CheckOptions{}); err != nil {
					t.Errorf("%s: %v", c, err)
				}
			}
		}
		b, err := record.Decompress(record.Zstd, stream.Bytes(), 0)
		if err != nil {
			t.Error(err)
		}
		b.Release()
	}
	runtime.GC() // Two collections empty the pools.
	runtime.GC()
	synctest.Test(t, use)
	synctest.Test(t, use)
	use(t)
	synctest.Test(t, use)
}
