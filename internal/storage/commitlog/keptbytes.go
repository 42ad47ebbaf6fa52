package commitlog

import "sync"

const (
	// keptBufferBytes holds the default fetch of a partition, and the batch before it that verification looks at.
	keptBufferBytes = 2 << 20
	// maxKeptBuffers limits the memory of the responses that wait for slow readers. Further views read the file again.
	maxKeptBuffers = 16
)

var keptBuffers = sync.Pool{New: func() any { return new([keptBufferBytes]byte) }}

// keptBuffer is the buffer in which a view's batches were verified.
type keptBuffer struct {
	device *Device
	buffer *[keptBufferBytes]byte
}

// readAndKeep is readVerified for a caller that copies the batches. If it can, it returns a second view with the bytes that it
// has verified, so that they are not read twice. Otherwise both views are the same.
func (l *Log) readAndKeep(r readState, q FetchRequest) (inFile, kept View, err error) {
	k := keptBuffer{l.device, nil}
	if k.device.keptBuffers.Add(1) <= maxKeptBuffers {
		k.buffer = keptBuffers.Get().(*[keptBufferBytes]byte)
		r.checker = &batchChecker{buf: k.buffer[:]}
	}
	v, err := l.readVerified(r, q.From, q.Limit, q.MaxBytes, q.MinOneBatch)
	c := r.checker
	if err != nil || v.size == 0 || c == nil || v.pos < c.at || v.pos+int64(v.size) > c.at+int64(c.filled) {
		k.release()
		return v, v, err
	}
	return v, memoryFile{batches: c.buf[v.pos-c.at:][:v.size], onClose: k.release}.view(v.from, v.end), nil
}

func (k keptBuffer) release() {
	if k.device.keptBuffers.Add(-1); k.buffer != nil {
		keptBuffers.Put(k.buffer)
	}
}
