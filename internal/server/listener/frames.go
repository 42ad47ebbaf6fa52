package listener

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Sizes of a connection's read buffer. An idle connection keeps the small buffer. A busy connection borrows the
// large one until it has read all pending data.
const (
	idleBuffer = 8 << 10
	busyBuffer = 64 << 10
)

// bodyStep is how many bytes of a body must arrive within [frames.body]. A slower client would tie up memory.
const bodyStep = 1 << 20

// Initial body buffer sizes. A connection gets firstBody, or up to trustedBody if it has sent a body that large
// before. The buffer grows as data arrives, so that three hundred connections stalled in large bodies do not hold
// hundreds of megabytes.
const (
	firstBody   = 64 << 10
	trustedBody = 2 << 20
)

var (
	errFrameSize = errors.New("listener: frame size out of bounds")
	errIdle      = errors.New("listener: connection idle")
	errSlowBody  = errors.New("listener: request body did not arrive in time")
	errStopped   = errors.New("listener: stopped")
	errHangup    = errors.New("listener: hung up")
	errShed      = errors.New("listener: connection closed to enforce max.connections")
)

// turns is the part of a [worker] that reading frames needs.
type turns interface {
	admit() bool
	isOverdue() bool
	pause()
	transferred(n int, took time.Duration)
}

// frameReader splits a connection's byte stream into requests. It is used by one goroutine.
type frameReader struct {
	conn   net.Conn
	budget *Budget
	max    int
	idle   time.Duration // How long a connection may send nothing; 0 is forever.
	body   time.Duration // How long bodyStep bytes of a request's body may take to arrive.
	stop   <-chan struct{}
	busy   func() bool // Reports whether responses are outstanding, in which case the connection is not idle.
	worker turns
	isNode *atomic.Bool

	unauthenticated bool // Frames are limited and use a separate pool; see [Conn.LimitUnauthenticated].

	stopping     *atomic.Bool // Set by stopReading, which then interrupts the read with a deadline in the past.
	muted        *mute
	awaitUnmuted func() error // Blocks until the connection is no longer muted.
	// awaitTurn waits until the request that starts with head may be handled.
	awaitTurn func(head []byte) error

	small    []byte
	busyBuf  *buffer // Borrowed, or nil.
	buf      []byte  // Either small or busyBuf's.
	r, w     int     // Unread bytes are buf[r:w].
	filled   bool    // The last read filled buf: more is likely on the way.
	deadline time.Time

	slot     slot
	claim    claim   // The budget held by the current frame.
	largest  int     // The largest complete body so far, capped at trustedBody.
	heldBody *buffer // The buffer of the current frame, if the frame did not fit in buf.
}

// hasFrame reports whether a whole request is already in the buffer.
func (f *frameReader) hasFrame() bool {
	n := f.w - f.r
	return n >= 4 && int64(n-4) >= int64(int32(binary.BigEndian.Uint32(f.buf[f.r:])))
}

// next returns the next request without its size, valid until release is
// called. It returns io.EOF when the client closed between two requests.
func (f *frameReader) next() (frame []byte, err error) {
	if err := f.waitWhileMuted(); err != nil {
		return nil, err
	}
	for f.w-f.r < 4 {
		if err := f.fill(); err != nil {
			if err == io.EOF && f.w > f.r {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
	}
	n := int(int32(binary.BigEndian.Uint32(f.buf[f.r:])))
	if n>>16 == 0x1603 && n > f.max { // The start of a TLS handshake.
		return nil, fmt.Errorf("%w: the client speaks TLS, this listener does not", errFrameSize)
	}
	if n < 0 || n > f.max {
		return nil, fmt.Errorf("%w: %d, at most %d", errFrameSize, n, f.max)
	}
	if err := f.begin(n); err != nil {
		return nil, err
	}
	if err := f.awaitTurn(f.buf[f.r+4 : min(f.w, f.r+4+n)]); err != nil {
		return nil, err
	}
	if err := f.waitWhileMuted(); err != nil { // The connection may have been muted during the waits above.
		return nil, err
	}
	if !f.worker.admit() { // The request waits before it holds any memory.
		return nil, errStopped
	}
	f.claim = f.budget.claim(n)
	isOrdinary := false
	switch {
	case f.unauthenticated:
		f.claim.pool = &f.budget.unauthenticated
	case f.isNode.Load():
		f.claim.pool = &f.budget.nodes
	default:
		isOrdinary = true
	}
	if f.w-f.r >= 4+n { // The whole frame is in the buffer, so return it without copying.
		if isOrdinary && !f.charge(n) { // SASL requests and heartbeats fit the buffer, and so never wait for other requests.
			return nil, errStopped
		}
		frame = f.buf[f.r+4 : f.r+4+n : f.r+4+n]
		f.r += 4 + n
		return frame, nil
	}
	first := min(n, max(firstBody, f.largest))
	if !f.charge(first) {
		return nil, errStopped
	}
	f.heldBody = getBuffer(first)
	have := copy(f.heldBody.b, f.buf[f.r+4:f.w]) // The buffer holds fewer than n bytes of the frame.
	f.r, f.w = 0, 0
	if n >= busyBuffer { // The next frame is probably large too, so little of it should be read into buf and then copied.
		f.filled = false
	}
	if err := f.readBody(have, n); err != nil {
		f.release()
		return nil, err
	}
	f.largest = min(max(f.largest, n), trustedBody)
	if f.worker.isOverdue() { // Reading has waited for the client or used up the turn.
		f.worker.pause()
	}
	return f.heldBody.b[:n:n], nil
}

// waitWhileMuted waits while the connection is muted.
func (f *frameReader) waitWhileMuted() error {
	if f.muted.until.Load() == 0 {
		return nil
	}
	return f.awaitUnmuted()
}

// begin waits for the first bytes of a frame of size n. Nothing is charged until they arrive, because announcing a
// size costs a client nothing.
func (f *frameReader) begin(n int) error {
	want := min(4+n, idleBuffer)
	if f.w-f.r >= want {
		return nil
	}
	if err := f.setBodyDeadline(); err != nil {
		return err
	}
	f.shift()
	for f.w < want {
		n, err := f.conn.Read(f.buf[f.w:])
		f.w += n
		f.filled = f.w == len(f.buf)
		if err != nil && f.w < want {
			return f.bodyError(err)
		}
	}
	return nil
}

// charge takes n more bytes from the budget, waiting if necessary.
func (f *frameReader) charge(n int) bool {
	if f.claim.try(n) {
		return true
	}
	f.worker.pause()
	return f.budget.acquire(&f.claim, n, f.stop)
}

// release frees the frame that next returned.
func (f *frameReader) release() {
	f.claim.release()
	if f.heldBody != nil {
		putBuffer(f.heldBody)
		f.heldBody = nil
	}
}

// readBody reads the rest of an n-byte frame, of which have bytes have arrived, directly into its buffer. It never
// reads more than has been charged.
func (f *frameReader) readBody(have, n int) error {
	for have < n {
		if have == f.claim.held && !f.grow(min(n, 4*have)) {
			return errStopped
		}
		if err := f.setBodyDeadline(); err != nil {
			return err
		}
		end := min(f.claim.held, have+bodyStep)
		began := time.Now()
		err := f.readFull(f.heldBody.b[have:end])
		if f.worker.transferred(end-have, time.Since(began)); err != nil {
			return f.bodyError(err)
		}
		have = end
	}
	return nil
}

// readFull reads a part of a body. If that takes long, the application's next request gets the slot.
func (f *frameReader) readFull(b []byte) error {
	if f.slot.isHeld() {
		defer f.slot.releaseAfter(maxSlotStall)()
	}
	_, err := io.ReadFull(f.conn, b)
	return err
}

// grow raises the claim to n bytes and enlarges the body buffer to match.
func (f *frameReader) grow(n int) bool {
	if !f.charge(n - f.claim.held) {
		return false
	}
	if n > len(f.heldBody.b) {
		larger := getBuffer(n)
		copy(larger.b, f.heldBody.b)
		putBuffer(f.heldBody)
		f.heldBody = larger
	}
	return true
}

// setBodyDeadline sets the read deadline for the next part of a body.
func (f *frameReader) setBodyDeadline() error {
	f.conn.SetReadDeadline(time.Now().Add(f.body))
	f.deadline = time.Time{}
	if f.stopping.Load() { // Checked after setting the deadline, as in fill.
		return errStopped
	}
	return nil
}

func (f *frameReader) bodyError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded) && f.stopping.Load():
		return errStopped
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errSlowBody
	case err == io.EOF:
		return io.ErrUnexpectedEOF
	}
	return err
}

// shift moves the unread bytes to the front of the buffer.
func (f *frameReader) shift() {
	if f.r > 0 {
		f.w = copy(f.buf, f.buf[f.r:f.w])
		f.r = 0
	}
}

// fill reads once into the buffer.
func (f *frameReader) fill() error {
	if f.r == f.w {
		f.r, f.w = 0, 0
		f.resize()
	} else {
		f.shift()
	}
	for {
		f.setIdleDeadline()
		if f.stopping.Load() { // Checked after setting the deadline, because stopReading sets the flag and then moves the deadline.
			return errStopped
		}
		n, err := f.conn.Read(f.buf[f.w:])
		f.w += n
		f.filled = f.w == len(f.buf)
		if n > 0 {
			return nil
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			f.deadline = time.Time{}
			if f.stopping.Load() {
				return errStopped
			}
			if f.busy() && f.w == 0 {
				continue
			}
			return errIdle
		}
		if err != nil {
			return err
		}
	}
}

// setIdleDeadline sets the idle deadline. To avoid doing that for every read, it moves the deadline only after a
// sixteenth of the idle timeout has passed.
func (f *frameReader) setIdleDeadline() {
	if f.idle <= 0 {
		if f.deadline.IsZero() {
			f.conn.SetReadDeadline(time.Time{})
			f.deadline = time.Unix(1<<40, 0)
		}
		return
	}
	if f.deadline.IsZero() || f.idle-time.Until(f.deadline) > f.idle/16 {
		f.deadline = time.Now().Add(f.idle)
		f.conn.SetReadDeadline(f.deadline)
	}
}

// resize picks the buffer for the next read. The current buffer must have no unread bytes.
func (f *frameReader) resize() {
	f.filled = f.filled && !f.unauthenticated
	switch {
	case f.filled && f.busyBuf == nil:
		f.busyBuf = getBuffer(busyBuffer)
		f.buf = f.busyBuf.b[:busyBuffer]
	case !f.filled && (f.busyBuf != nil || f.buf == nil):
		f.close()
		if f.small == nil {
			f.small = make([]byte, idleBuffer)
		}
		f.buf = f.small
	}
	f.filled = false
}

// close gives back the borrowed buffer.
func (f *frameReader) close() {
	if f.busyBuf != nil {
		putBuffer(f.busyBuf)
		f.busyBuf = nil
	}
	f.buf = nil
}

// buffer is a pooled slice; the pointer keeps sync.Pool from allocating.
type buffer struct{ b []byte }

// Size classes of pooled buffers: powers of two from 16 KiB to 128 MiB. Each has some slack, because the request
// header makes the frame slightly larger than a batch whose size is a power of two.
const (
	minClass = 14
	maxClass = 27
	slack    = 4 << 10
)

var buffers [maxClass - minClass + 1]sync.Pool

func bufferClass(n int) int {
	if n <= 1<<minClass+slack {
		return 0
	}
	return bits.Len(uint(n-slack-1)) - minClass
}

func getBuffer(n int) *buffer {
	k := bufferClass(n)
	if k >= len(buffers) {
		return &buffer{make([]byte, n)}
	}
	if b, ok := buffers[k].Get().(*buffer); ok {
		return b
	}
	return &buffer{make([]byte, 1<<(k+minClass)+slack)}
}

func putBuffer(b *buffer) {
	b.b = b.b[:cap(b.b)]
	k := bufferClass(len(b.b))
	if k < len(buffers) && len(b.b) == 1<<(k+minClass)+slack {
		buffers[k].Put(b)
	}
}
