package listener

import (
	"io"
	"net"
	"sync"
	"time"
)

const (
	// maxCoalescedPiece is the size from which a response or view is not copied to share a write with its neighbours. From
	// about this size, sendfile costs less than a copy.
	maxCoalescedPiece = 32 << 10
	// maxCoalescedBytes limits the bytes that are copied for one write.
	maxCoalescedBytes = 64 << 10
	// maxTLSRecord is the size at which TLS splits a write.
	maxTLSRecord = 16 << 10
)

var coalesceBuffers = sync.Pool{New: func() any { return new([maxCoalescedBytes]byte) }}

// sender writes a connection's responses in as few system calls as possible. Only the goroutine that is in
// [Conn.flush] uses it.
type sender struct {
	conn *Conn
	// coalesced holds the bytes for the next write. It is borrowed during send, so that idle connections have no buffer.
	coalesced []byte
	scratch   net.Buffers
	cork      func(on bool) // Toggles TCP_CORK.
	corked    bool
	deadline  time.Time
}

// send writes a run of ready responses.
func (s *sender) send(run []*Response) error {
	began := time.Now()
	s.setDeadline(began)
	s.borrowBuffer()
	defer func() {
		s.setCork(false)
		s.returnBuffer()
		s.conn.server.stats.Sends.Observe(time.Since(began))
	}()
	for _, a := range run {
		if a.state != responseReady {
			continue
		}
		if err := s.sendResponse(a); err != nil {
			_ = s.writeCoalesced() // If a view is unreadable, the client still gets the earlier responses.
			return err
		}
	}
	return s.writeCoalesced()
}

func (s *sender) borrowBuffer() { s.coalesced = coalesceBuffers.Get().(*[maxCoalescedBytes]byte)[:0] }

func (s *sender) returnBuffer() {
	coalesceBuffers.Put((*[maxCoalescedBytes]byte)(s.coalesced[:maxCoalescedBytes]))
	s.coalesced = nil
}

// setDeadline sets the write deadline to the idle timeout, so that a client that stops reading cannot hold views and
// memory forever. As for reads, the deadline moves only after a sixteenth of the timeout has passed.
func (s *sender) setDeadline(now time.Time) {
	idle := s.conn.server.opts.Idle
	if idle <= 0 {
		return
	}
	want := now.Add(idle)
	if want.Sub(s.deadline) > idle/16 {
		s.conn.net.SetWriteDeadline(want)
		s.deadline = want
	}
}

// setCork(true) precedes a write that may not be the last, so that it shares packets with the next one.
func (s *sender) setCork(on bool) {
	if s.corked != on {
		s.corked = on
		s.cork(on)
	}
}

func (s *sender) sendResponse(a *Response) error {
	at := 0
	for _, p := range a.views {
		if _, err := s.Write(a.out[at:p.position]); err != nil {
			return err
		}
		if err := s.sendView(p.view); err != nil {
			return err
		}
		at = p.position
	}
	if _, err := s.Write(a.out[at:]); err != nil || len(a.shared) == 0 {
		return err
	}
	return s.sendView(sharedView(a.shared))
}

// sharedView is the shared end of a response.
type sharedView []byte

// Size implements [View].
func (v sharedView) Size() int { return len(v) }

// Close implements [View].
func (v sharedView) Close() {}

// WriteTo implements [View].
func (v sharedView) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(v)
	return int64(n), err
}

// sendView coalesces a small view. A large one is written directly to the connection, so that it can use sendfile.
func (s *sender) sendView(v View) (err error) {
	var n int64
	switch size := v.Size(); {
	case size == 0:
	case size < maxCoalescedPiece:
		n, err = v.WriteTo(s)
	default:
		s.setCork(true)
		if err := s.writeCoalesced(); err != nil {
			return err
		}
		s.returnBuffer() // Thousands of connections may be waiting here for slow clients.
		defer s.borrowBuffer()
		n, err = v.WriteTo(s.conn.net)
		s.conn.server.stats.BytesOut.Add(uint64(n))
	}
	if err == nil && n != int64(v.Size()) {
		return io.ErrShortWrite
	}
	return err
}

// Write coalesces b if it is small and fits. Otherwise it writes the coalesced bytes and b together.
func (s *sender) Write(b []byte) (int, error) {
	if len(b) < maxCoalescedPiece && len(s.coalesced)+len(b) <= maxCoalescedBytes {
		s.coalesced = append(s.coalesced, b...)
		return len(b), nil
	}
	s.setCork(true)
	s.scratch = s.scratch[:0]
	if len(s.coalesced) > 0 {
		s.scratch = append(s.scratch, s.coalesced)
	}
	s.scratch = append(s.scratch, b)
	s.conn.server.stats.BytesOut.Add(uint64(len(s.coalesced) + len(b)))
	s.coalesced = s.coalesced[:0]
	pieces := s.scratch
	if _, err := pieces.WriteTo(s.conn.net); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (s *sender) writeCoalesced() error {
	if len(s.coalesced) == 0 {
		return nil
	}
	if len(s.coalesced) > maxTLSRecord && s.conn.tlsConn.Load() != nil {
		s.setCork(true)
	}
	s.conn.server.stats.BytesOut.Add(uint64(len(s.coalesced)))
	_, err := s.conn.net.Write(s.coalesced)
	s.coalesced = s.coalesced[:0]
	return err
}
