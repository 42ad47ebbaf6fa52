package listener

import (
	"io"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/quota/accounts"
)

// View is a part of a response that writes its own bytes, such as a section of a file.
type View interface {
	// Size is how many bytes WriteTo will write.
	Size() int
	// WriteTo writes all the bytes. If it returns an error, the response is incomplete and the connection is closed.
	WriteTo(w io.Writer) (int64, error)
	// Close releases the bytes. It is called exactly once, whether or not they were written.
	Close()
}

// memoryOf returns the bytes of a view that are in memory, which it tells with a method Memory. It returns nil for other views.
func memoryOf(v View) []byte {
	if m, ok := v.(interface{ Memory() []byte }); ok {
		return m.Memory()
	}
	return nil
}

// sharedOf returns the buffer that a view keeps alive together with other views, which it tells with a method Shared.
func sharedOf(v View) []byte {
	if s, ok := v.(interface{ Shared() []byte }); ok {
		return s.Shared()
	}
	return nil
}

// Pending is a delayed response.
type Pending interface {
	// Poll is called when the response is next on its connection and Wake has been called since the last Poll. It
	// completes the response with Send, Skip or Hangup, or leaves it parked. It must not block.
	Poll(a *Response)
	// Cancel is called instead when the connection ends first.
	Cancel()
}

// Response is one response's entry in its connection's response queue. Exactly one of Send, Skip, Hangup or Park must
// be called before Handle returns. A parked response is completed by its Pending.
type Response struct {
	conn      *Conn
	buf       *buffer
	out       []byte
	views     []insertedView
	viewBytes int
	shared    []byte // Sent after out.
	pending   Pending
	woken     atomic.Bool
	state     responseState // Guarded by conn.mu once the response is queued.
	// charged is what the response counts against the budget and against its payer, which may be nil.
	charged int
	payer   *accounts.Account
}

type responseState int8

const (
	responseOpen responseState = iota
	responseParked
	responseReady  // out and views are to be written.
	responseSkip   // Nothing is to be written.
	responseHangup // The connection is to be closed here.
)

type insertedView struct {
	position int // The view is sent before out[position].
	view     View
}

// Buffer returns an empty slice to append the response to, including the size prefix (see [Response.Send]). It is
// recycled with the Response.
func (a *Response) Buffer() []byte {
	if a.buf == nil {
		a.buf = &buffer{make([]byte, 0, 512)}
	}
	return a.buf.b[:0]
}

// Insert adds a view to the response, to be written just before out[at] of the slice passed to Send. Views must be
// inserted in order. The response takes ownership of v.
func (a *Response) Insert(at int, v View) {
	a.views = append(a.views, insertedView{at, v})
	a.viewBytes += v.Size()
}

// ViewBytes is the size of all views inserted.
func (a *Response) ViewBytes() int { return a.viewBytes }

// Send completes the response with a whole frame: size, header and body, except for the parts in views. out is
// usually built on Buffer.
func (a *Response) Send(out []byte) {
	a.out = out
	a.charge()
	a.complete(responseReady)
}

// SendShared is Send for a frame that ends with bytes that other responses use too. They are not copied, and must never
// change.
func (a *Response) SendShared(out, shared []byte) {
	a.shared = shared
	a.Send(out)
}

// heldBytes is the memory that the response keeps alive until it is sent.
func (a *Response) heldBytes() int { return len(a.out) + len(a.shared) }

// size is the number of bytes to send.
func (a *Response) size() int { return a.heldBytes() + a.ViewBytes() }

// Skip completes the response without sending anything, as acks=0 requires.
func (a *Response) Skip() { a.complete(responseSkip) }

// Hangup closes the connection once all earlier responses are sent. Later requests are not read. Kafka does the
// same for a request that it cannot parse.
func (a *Response) Hangup() { a.complete(responseHangup) }

// Park delays the response. From now on Poll is called after each Wake. A Wake that came before Park is not lost.
func (a *Response) Park(p Pending) {
	a.conn.mu.Lock()
	a.conn.parked.Add(1)
	a.pending = p
	a.state = responseParked
	a.conn.mu.Unlock()
}

// Wake requests a Poll. Any goroutine may call it at any time, even after the response is complete. A late Wake
// causes a spurious Poll of a later response, so Poll must check its own condition.
func (a *Response) Wake() {
	if a.woken.Swap(true) {
		return
	}
	a.conn.wake.Wake()
}

// BlocksNextRequest reports whether the client has sent another request that is blocked on this response. The response is
// woken when that happens.
func (a *Response) BlocksNextRequest() bool { return a.conn.nextRequestWaits.Load() }

// Conn returns the response's connection.
func (a *Response) Conn() *Conn { return a.conn }

func (a *Response) complete(s responseState) {
	if s == responseHangup {
		a.conn.hangingUp.Store(true)
	}
	a.conn.frames.slot.release()
	a.conn.mu.Lock()
	if a.state == responseParked && a.conn.parked.Add(-1) == 0 {
		a.conn.space.Broadcast()
	}
	a.state = s
	a.pending = nil
	a.conn.mu.bytes += a.heldBytes()
	a.conn.mu.Unlock()
}

// release frees the views and the memory. It must not run under conn.mu, because it may take locks that callers of Park
// hold.
func (a *Response) release() {
	if a.charged > 0 {
		a.refund()
	}
	for i := range a.views {
		a.views[i].view.Close()
		a.views[i] = insertedView{}
	}
	a.views, a.viewBytes = a.views[:0], 0
}

// reset prepares a used Response, which is released, for reuse. It keeps the buffer unless that grew large.
func (a *Response) reset() {
	if a.buf != nil && a.out != nil {
		if cap(a.out) <= maxReusedBuffer {
			a.buf.b = a.out[:0]
		} else {
			a.buf = nil
		}
	}
	a.out, a.shared, a.pending, a.state = nil, nil, nil, responseOpen
	a.woken.Store(false)
}

// maxReusedBuffer is the largest response buffer that a connection reuses. Produce, Heartbeat and empty Fetch responses
// fit.
const maxReusedBuffer = 4 << 10
