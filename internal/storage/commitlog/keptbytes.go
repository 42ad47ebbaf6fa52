package commitlog

import (
	"sync"
)

const (
	// keptBufferBytes is large enough for a default-sized fetch of one partition, plus the preceding batch, which
	// verification also reads.
	keptBufferBytes = 2 << 20
	// maxKeptBuffers limits the memory held by responses that wait for slow readers. If all buffers are in use, a view
	// keeps no bytes and reads the file a second time.
	maxKeptBuffers = 16
)

var keptBuffers = sync.Pool{New: func() any { return new([keptBufferBytes]byte) }}

// readAndKeep is like readVerified, for a caller that will copy the batches. inFile is the view of the segment file. If
// the verified bytes are still in a buffer, kept is a view of that buffer, so that they are not read twice. Otherwise
// kept is the same view as inFile.
func (l *Log) readAndKeep(r readState, q FetchRequest) (inFile, kept View, err error) {
	var buffer *[keptBufferBytes]byte
	if l.device.KeptBuffers.Add(1) <= maxKeptBuffers {
		buffer = keptBuffers.Get().(*[keptBufferBytes]byte)
		r.checker = &batchChecker{buf: buffer[:]}
	}
	release := func() {
		if l.device.KeptBuffers.Add(-1); buffer != nil {
			keptBuffers.Put(buffer)
		}
	}
	v, err := l.readVerified(r, q.From, q.Limit, q.MaxBytes, q.MinOneBatch)
	c := r.checker
	inBuffer := c != nil && v.pos >= c.at && v.pos+int64(v.size) <= c.at+int64(c.filled)
	if err != nil || v.size == 0 || !inBuffer {
		release()
		return v, v, err
	}
	return v, memoryFile{batches: c.buf[v.pos-c.at:][:v.size], onClose: release}.view(v.from, v.end), nil
}
