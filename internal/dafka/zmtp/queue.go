package zmtp

import (
	"context"
	"net"
	"sync"
)

// MaxCopied is the maximum size in bytes of a frame that Send copies. The caller may reuse such a frame's memory
// immediately. A longer frame is queued without copying.
const MaxCopied = 4 << 10

const (
	// Small frames are packed into chunks, so that one write sends many messages.
	chunkBytes = 32 << 10
	// maxWrite is the target size of one write. Bytes count against the queue limit until their write completes, so
	// larger writes would make senders wait longer for space.
	maxWrite = 256 << 10
	// Subscriptions bypass the high-water mark, by up to maxControl bytes.
	maxControl = 16 << 20
)

var chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// piece is a contiguous part of the outgoing byte stream: a chunk of small frames, or one large frame.
type piece struct {
	data     []byte
	messages int // Number of messages that end in this piece.
	chunk    bool
}

// queue holds the data waiting to be written to one peer.
type queue struct {
	mu       sync.Mutex
	filled   sync.Cond // Wakes the writer when a message is queued.
	pieces   []piece
	first    int // Index of the oldest message.
	messages int // The number of messages that are queued or being written.
	bytes    int
	ending   bool          // Accepts no more data; the writer exits once it is empty.
	aborted  bool          // The writer ends at once.
	progress chan struct{} // If non-nil, closed when space is freed or the queue is aborted.

	maxMessages int
	maxBytes    int
	seal        sealer // Nil without encryption.
}

// sealer appends the encrypted form of a frame, with its header.
type sealer interface {
	seal(dst []byte, flags byte, body []byte) []byte
	sealedSize(body int) int
}

func newQueue(maxMessages, maxBytes int) *queue {
	q := &queue{maxMessages: maxMessages, maxBytes: maxBytes}
	q.filled.L = &q.mu
	return q
}

// pushLocked queues a message as a whole, or reports that there is no space.
func (q *queue) pushLocked(m Message, size int) bool {
	if q.ending || !q.fitsLocked(size) {
		return false
	}
	last := len(m) - 1
	for _, f := range m[:last] {
		q.appendLocked(flagMore, f)
	}
	q.appendLocked(0, m[last])
	q.messages++
	q.pieces[len(q.pieces)-1].messages++
	return true
}

// fitsLocked reports whether there is space for a message. An empty queue accepts any size.
func (q *queue) fitsLocked(size int) bool {
	return q.messages == 0 || q.messages < q.maxMessages && q.bytes+size <= q.maxBytes
}

// command queues a command, unencrypted until the handshake ends. It returns false if too much is queued for the
// peer.
func (q *queue) command(body []byte) bool { return q.control(flagCommand, body) }

// control queues a frame that is exempt from the high-water mark.
func (q *queue) control(flags byte, body []byte) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ending {
		return true
	}
	if q.bytes+len(body) > q.maxBytes+maxControl {
		return false
	}
	q.appendLocked(flags, body)
	q.filled.Signal()
	return true
}

// heartbeat queues a PING or PONG, unless enough data is already queued to show the peer that the connection is
// alive. Heartbeats therefore do not pile up for a peer that does not read.
func (q *queue) heartbeat(body []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.ending && q.bytes < chunkBytes {
		q.appendLocked(flagCommand, body)
		q.filled.Signal()
	}
}

// encrypt enables encryption for all frames queued from now on.
func (q *queue) encrypt(s sealer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.seal = s
}

// raw queues unframed bytes.
func (q *queue) raw(b []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := q.spaceLocked(len(b))
	p.data = append(p.data, b...)
	q.bytes += len(b)
	q.filled.Signal()
}

func (q *queue) appendLocked(flags byte, body []byte) {
	switch {
	case q.seal != nil:
		p := q.spaceLocked(q.seal.sealedSize(len(body)))
		before := len(p.data)
		p.data = q.seal.seal(p.data, flags, body)
		q.bytes += len(p.data) - before
	case len(body) <= MaxCopied:
		p := q.spaceLocked(maxHeader + len(body))
		before := len(p.data)
		p.data = appendFrame(p.data, flags, body)
		q.bytes += len(p.data) - before
	default:
		p := q.spaceLocked(maxHeader)
		p.data = appendHeader(p.data, flags, len(body))
		q.pieces = append(q.pieces, piece{data: body})
		q.bytes += maxHeader + len(body)
	}
}

// spaceLocked returns the last piece if size more bytes fit, else a new one.
func (q *queue) spaceLocked(size int) *piece {
	if n := len(q.pieces); n > q.first {
		if p := &q.pieces[n-1]; p.chunk && cap(p.data)-len(p.data) >= size {
			return p
		}
	}
	if size > chunkBytes {
		q.pieces = append(q.pieces, piece{data: make([]byte, 0, size)})
	} else {
		q.pieces = append(q.pieces, piece{data: chunks.Get().(*[chunkBytes]byte)[:0], chunk: true})
	}
	return &q.pieces[len(q.pieces)-1]
}

// take waits for data to write and appends the oldest pieces to dst. It returns no pieces when the writer should
// exit.
func (q *queue) take(dst []piece) []piece {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.first == len(q.pieces) && !q.ending && !q.aborted {
		q.filled.Wait()
	}
	if q.aborted {
		return dst
	}
	for size := 0; q.first < len(q.pieces) && size < maxWrite; q.first++ {
		dst = append(dst, q.pieces[q.first])
		size += len(q.pieces[q.first].data)
		q.pieces[q.first] = piece{}
	}
	if q.first == len(q.pieces) {
		q.pieces, q.first = q.pieces[:0], 0
	} else if q.first > len(q.pieces)/2 {
		n := copy(q.pieces, q.pieces[q.first:])
		clear(q.pieces[n:])
		q.pieces, q.first = q.pieces[:n], 0
	}
	return dst
}

// done releases pieces that were written.
func (q *queue) done(pieces []piece) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.aborted {
		return
	}
	for _, p := range pieces {
		q.messages -= p.messages
		q.bytes -= len(p.data)
		if p.chunk {
			chunks.Put((*[chunkBytes]byte)(p.data[:chunkBytes]))
		}
	}
	q.advanceLocked()
}

func (q *queue) advanceLocked() {
	if q.progress != nil {
		close(q.progress)
		q.progress = nil
	}
}

// end lets the writer drain the queue and exit; abort discards the queue.
func (q *queue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ending = true
	q.filled.Signal()
}

func (q *queue) abort() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ending, q.aborted = true, true
	q.pieces, q.first, q.messages, q.bytes = nil, 0, 0, 0
	q.filled.Signal()
	q.advanceLocked()
}

// await blocks until ready returns true or the queue is aborted. It calls ready with the lock held.
func (q *queue) await(ctx context.Context, ready func() bool) error {
	for {
		q.mu.Lock()
		if q.aborted || ready() {
			q.mu.Unlock()
			return nil
		}
		if q.progress == nil {
			q.progress = make(chan struct{})
		}
		progress := q.progress
		q.mu.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// queued returns the number of messages that are queued or being written.
func (q *queue) queued() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.messages
}

// write writes queued data to conn until the queue has ended and is drained, the queue is aborted, or a write fails.
func (q *queue) write(conn net.Conn) error {
	var pieces []piece
	var vector net.Buffers
	for {
		pieces = q.take(pieces[:0])
		if len(pieces) == 0 {
			return nil
		}
		vector = vector[:0]
		for _, p := range pieces {
			vector = append(vector, p.data)
		}
		unsent := vector // WriteTo consumes its receiver.
		if _, err := unsent.WriteTo(conn); err != nil {
			return err
		}
		q.done(pieces)
		clear(pieces)
	}
}
