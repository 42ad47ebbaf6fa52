package listener

import (
	"cmp"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/server/admission"
)

const (
	// maxCoalescedPiece is the size from which a response or view is not copied to share a write with its neighbours. From
	// about this size, sendfile costs less than a copy.
	maxCoalescedPiece = 32 << 10
	// maxCoalescedBytes limits the bytes that are copied for one write.
	maxCoalescedBytes = 64 << 10
	// maxTLSRecord is the size at which TLS splits a write.
	maxTLSRecord = 16 << 10
	// maxBlock is the most that is copied or encrypted at once. It fits the CPU's cache, and takes a fraction of a turn.
	maxBlock = 256 << 10
)

var coalesceBuffers = sync.Pool{New: func() any { return new([maxCoalescedBytes]byte) }}

// sender writes a connection's responses in as few system calls as possible. Only the goroutine that is in
// [Conn.flush] uses it.
type sender struct {
	conn *Conn
	// worker and allowance are those of the current send.
	worker    *worker
	allowance int
	// The worker is yet to be charged for the bytes written since the connection's age was writingSince.
	written      int
	writingSince time.Duration
	// coalesced holds the bytes for the next write. It is borrowed during send, so that idle connections have no buffer.
	coalesced []byte
	scratch   net.Buffers
	cork      func(on bool) // Toggles TCP_CORK.
	corked    bool
	// deadlineDue is the connection's age at which the write deadline is moved again.
	deadlineDue time.Duration
}

// send writes a run of ready responses.
func (s *sender) send(w *worker, run []*Response) error {
	size, charged := 0, 0
	for _, a := range run {
		size, charged = size+a.size(), charged+a.charged
	}
	s.worker, s.allowance = w, minAllowance
	if size > smallSend || charged > 0 {
		s.allowance = s.conn.output.acquire()
	}
	if !s.conn.hasResponded.Load() {
		s.conn.hasResponded.Store(true)
	}
	began := s.conn.age()
	s.written, s.writingSince, w.sent = 0, began, 0
	s.setDeadline(began)
	s.borrowBuffer()
	s.conn.output.writes.Add(1)
	defer func() {
		s.setCork(false)
		s.returnBuffer()
		s.conn.output.writes.Add(1)
		w.sent = s.conn.age()
		s.account(w.sent)
		s.conn.server.stats.Sends.Observe(w.sent - began)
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

// account charges what has been written to the worker's turn.
func (s *sender) account(now time.Duration) {
	s.worker.transferred(s.written, now-s.writingSince)
	s.worker.counts.BytesOut += int64(s.written)
	s.conn.server.stats.BytesOut.Add(uint64(s.written))
	s.written = 0
}

// wrote records a part of a large response. It lets other clients have the CPU if the turn has lasted long enough.
func (s *sender) wrote(n int) error {
	s.written += n
	s.conn.output.writes.Add(1) // While it waits for a turn, the connection does not wait for its client.
	defer s.conn.output.writes.Add(1)
	if w := s.worker; !w.isWorking || w.isOverdue() {
		s.account(s.conn.age())
		if w.end(); !w.begin(admission.Urgent) {
			return errStopped
		}
		s.writingSince = w.began
	}
	return nil
}

func (s *sender) borrowBuffer() { s.coalesced = coalesceBuffers.Get().(*[maxCoalescedBytes]byte)[:0] }

func (s *sender) returnBuffer() {
	coalesceBuffers.Put((*[maxCoalescedBytes]byte)(s.coalesced[:maxCoalescedBytes]))
	s.coalesced = nil
}

// setDeadline sets the write deadline to the idle timeout, so that a client that stops reading cannot hold views and
// memory forever. As for reads, the deadline moves only after a sixteenth of the timeout has passed.
func (s *sender) setDeadline(now time.Duration) {
	idle := s.conn.server.opts.Idle
	if idle <= 0 {
		return
	}
	if now >= s.deadlineDue {
		s.conn.net.SetWriteDeadline(time.Now().Add(idle))
		s.deadlineDue = now + idle/16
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
	_, err := s.Write(a.shared)
	return err
}

// sendView coalesces a small view, and writes a large one directly.
func (s *sender) sendView(v View) (err error) {
	var n int64
	switch size, memory := v.Size(), memoryOf(v); {
	case size == 0:
	case memory != nil:
		_, err = s.Write(memory)
		return err
	case size < maxCoalescedPiece:
		n, err = v.WriteTo(s)
	default:
		err = s.writeDirectly(func() (err error) {
			n, err = s.writeFile(v)
			return err
		})
	}
	if err == nil && n != int64(v.Size()) {
		return io.ErrShortWrite
	}
	return err
}

// writeDirectly writes the coalesced bytes, and then calls write without holding their buffer. Thousands of connections may
// be waiting there for slow clients.
func (s *sender) writeDirectly(write func() error) error {
	s.setCork(true)
	if err := s.writeCoalesced(); err != nil {
		return err
	}
	s.returnBuffer()
	defer s.borrowBuffer()
	return write()
}

// writeFile lets a view write itself to the socket, so that it can use sendfile. For TLS it reads the view in blocks that
// fit the allowance.
func (s *sender) writeFile(v View) (sent int64, err error) {
	file, ok := v.(io.ReaderAt)
	if !ok || !s.conn.IsEncrypted() {
		sent, err = v.WriteTo(s.conn.net)
		return sent, cmp.Or(err, s.wrote(int(sent)))
	}
	size := min(s.allowance/4, maxBlock)
	buf := getBuffer(size)
	defer putBuffer(buf)
	for sent < int64(v.Size()) {
		block := buf.b[:min(size, v.Size()-int(sent))]
		if n, err := file.ReadAt(block, sent); n < len(block) {
			return sent, err
		}
		if err := s.writeBlocks(block); err != nil {
			return sent, err
		}
		sent += int64(len(block))
	}
	return sent, nil
}

// writeBlocks writes b in parts, between which the turn may end.
func (s *sender) writeBlocks(b []byte) error {
	for block := range slices.Chunk(b, maxBlock) {
		n, err := s.conn.net.Write(block)
		if err := cmp.Or(err, s.wrote(n)); err != nil {
			return err
		}
	}
	return nil
}

// Write coalesces b if it is small, and otherwise writes it directly.
func (s *sender) Write(b []byte) (int, error) {
	var err error
	if len(b) >= maxCoalescedPiece {
		err = s.writeDirectly(func() error { return s.writeBlocks(b) })
	} else if len(s.coalesced)+len(b) <= maxCoalescedBytes {
		s.coalesced = append(s.coalesced, b...)
	} else {
		s.setCork(true)
		err = s.writeTogether(b)
	}
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

// writeTogether writes the coalesced bytes and b in one system call.
func (s *sender) writeTogether(b []byte) error {
	s.scratch = append(s.scratch[:0], s.coalesced, b)
	s.coalesced = s.coalesced[:0]
	pieces := s.scratch
	n, err := pieces.WriteTo(s.conn.net)
	return cmp.Or(err, s.wrote(int(n)))
}

func (s *sender) writeCoalesced() error {
	if len(s.coalesced) == 0 {
		return nil
	}
	if len(s.coalesced) > maxTLSRecord && s.conn.tlsConn.Load() != nil {
		s.setCork(true)
	}
	s.written += len(s.coalesced)
	_, err := s.conn.net.Write(s.coalesced)
	s.coalesced = s.coalesced[:0]
	return err
}
