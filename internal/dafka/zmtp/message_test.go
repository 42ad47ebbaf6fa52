package zmtp

import (
	"bytes"
	"testing"
)

// Frames copied into a batch stay intact while it grows, and are copied only once if the total size is known.
func TestFramesSurviveBatchGrowth(t *testing.T) {
	var sizes []int
	for i := range 60 {
		sizes = append(sizes, i*i%1500)
	}
	sizes = append(sizes, maxCopiedFrame, maxCopiedFrame+1, 0, maxBatchBytes, 3)
	for _, known := range []bool{false, true} {
		b, ahead := new(Batch), 40_000
		for i, size := range sizes {
			if ahead -= size; known {
				b.ahead = max(0, ahead)
			}
			b.add(frame{body: bytes.Repeat([]byte{byte(i)}, size)})
		}
		for i, size := range sizes {
			if got := b.Messages[i][0]; !bytes.Equal(got, bytes.Repeat([]byte{byte(i)}, size)) {
				t.Errorf("%v: message %d is %d bytes, or others", known, i, len(got))
			}
		}
		if first := &b.Messages[1][0][0]; known && first != &b.arena[:1][0] {
			t.Error("the memory was not enough")
		}
	}
}

// A new batch is preallocated to the size of the last one, and a reused batch keeps its capacity.
func TestBatchIsPreallocatedAndKeepsCapacity(t *testing.T) {
	b := new(Batch)
	b.preallocate(0)
	if b.preallocate(100); cap(b.Messages) != 100 || cap(b.frames) != 200 || !b.empty() {
		t.Errorf("%+v", b)
	}
	if b.preallocate(1000); cap(b.Messages) != 100 {
		t.Errorf("%+v", b)
	}
}
