package listener

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/server/admission"
)

// handshakeTimeout is the TLS handshake timeout. Until the handshake completes, the peer is unidentified. The time for
// which the node makes the client wait does not count.
const handshakeTimeout = 10 * time.Second

// handshakeRecord is the first byte of a TLS handshake. A Kafka request starting with it would exceed 350 MiB.
const handshakeRecord = 0x16

// enableTLS routes all traffic through TLS.
func (c *Conn) enableTLS(over net.Conn, config *tls.Config) {
	c.handshaker = handshaker{Conn: over, owner: c}
	g := &tlsWriteBuffer{Conn: &c.handshaker}
	t := tls.Server(g, config)
	c.net, c.frames.conn, c.sender.cork = t, t, func(on bool) { g.hold(on, min(c.sender.allowance/4, maxTLSWrite)) }
	c.tlsConn.Store(t)
}

// detectTLS inspects the first bytes of a connection on which TLS is optional. A plaintext client keeps the raw
// socket, and with it sendfile.
func (c *Conn) detectTLS() error {
	f := &c.frames
	if err := f.fill(); err != nil || f.buf[0] != handshakeRecord {
		return err
	}
	if config := c.server.opts.OptionalTLS(); config != nil {
		c.enableTLS(peekedConn{c.socket, io.MultiReader(bytes.NewReader(bytes.Clone(f.buf[:f.w])), c.socket)}, config)
		f.w = 0
	}
	return nil
}

// peekedConn is a connection whose first bytes were looked at.
type peekedConn struct {
	net.Conn
	whole io.Reader
}

func (r peekedConn) Read(b []byte) (int, error) { return r.whole.Read(b) }

// handshake performs the TLS handshake if the listener requires TLS, or allows it and the client starts it.
func (c *Conn) handshake() error {
	if o := &c.server.opts; o.TLS == nil && o.OptionalTLS != nil {
		if err := c.detectTLS(); err != nil {
			return err
		}
	}
	t := c.tlsConn.Load()
	if t == nil {
		return nil
	}
	err := c.handshaker.run(t)
	if err == nil {
		c.chains.Store(new(t.ConnectionState().VerifiedChains))
	} else if !isNormalClose(err) {
		c.server.stats.FailedHandshakes.Add(1)
	}
	if plain := (tls.RecordHeaderError{}); errors.As(err, &plain) && plain.Conn != nil {
		return fmt.Errorf("listener: the client does not speak TLS: %w", err)
	}
	return err
}

// handshaker is the connection below TLS. During the handshake it makes the work on each of the client's messages wait
// for a turn, and ends the turn before it waits for the next message.
type handshaker struct {
	net.Conn
	owner *Conn
	// timer ends the handshake at deadline. Only the reader uses them, and isRunning tells when.
	timer     *time.Timer
	deadline  time.Time
	isRunning atomic.Bool
}

var errHandshakeTimeout = errors.New("listener: the TLS handshake has timed out")

func (h *handshaker) run(t *tls.Conn) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	h.deadline, h.timer = time.Now().Add(handshakeTimeout), time.AfterFunc(handshakeTimeout, func() { cancel(errHandshakeTimeout) })
	defer h.timer.Stop()
	h.isRunning.Store(true)
	defer h.isRunning.Store(false)
	defer h.owner.reader.end()
	if err := t.HandshakeContext(ctx); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (h *handshaker) Read(b []byte) (int, error) {
	if !h.isRunning.Load() {
		return h.Conn.Read(b)
	}
	c := h.owner
	c.reader.end()
	n, err := h.Conn.Read(b)
	if n == 0 {
		return 0, err
	}
	left := time.Until(h.deadline)
	h.timer.Stop()
	kind := admission.Urgent
	if !c.hasResponded.Load() {
		kind = admission.Handshake
	}
	if !c.reader.begin(kind) || c.stopping.Load() {
		return 0, errStopped
	}
	// A signature would be wasted on a client that gave up while it waited.
	if kind == admission.Handshake && hasPeerClosed(c.socket) {
		return 0, io.EOF
	}
	h.deadline = time.Now().Add(left)
	h.timer.Reset(left)
	return n, err
}

func (h *handshaker) Write(b []byte) (int, error) {
	// The first write is the reader's, and follows the signature. It may wait for the client, so the turn ends before it.
	if h.isRunning.Load() && !h.owner.hasResponded.Swap(true) {
		h.owner.reader.end()
	}
	return h.Conn.Write(b)
}

// IsEncrypted reports whether the connection uses TLS.
func (c *Conn) IsEncrypted() bool { return c.tlsConn.Load() != nil }

// Certificate returns the verified client certificate, or nil if there is none. Call it from Handle.
func (c *Conn) Certificate() *x509.Certificate {
	if chains := c.VerifiedChains(); len(chains) > 0 {
		return chains[0][0]
	}
	return nil
}

// VerifiedChains returns the chains of the client certificate. Any goroutine may call it, and it does not wait for a handshake.
func (c *Conn) VerifiedChains() [][]*x509.Certificate {
	if chains := c.chains.Load(); chains != nil {
		return *chains
	}
	return nil
}

// hangUp closes the connection. Sending the TLS close_notify alert can block if the client is not reading, so it
// runs in the background.
func (c *Conn) hangUp() {
	t := c.tlsConn.Load()
	if t == nil {
		c.socket.Close()
		return
	}
	if g, ok := t.NetConn().(*tlsWriteBuffer); ok {
		if !g.mu.TryLock() { // A write is in progress and may never finish, so close without close_notify.
			g.Conn.Close()
			return
		}
		g.mu.Unlock()
	}
	t.NetConn().SetReadDeadline(time.Unix(1, 0)) // Unblock the reader too.
	c.server.running.Go(func() { t.Close() })
}

// maxTLSWrite is the greatest size of one buffered write. Without buffering, TLS writes each 16 KiB record separately, and
// the system calls cost more than the encryption.
const maxTLSWrite = maxBlock

// tlsWriteBuffer buffers TLS records while a response is sent in pieces, as corker does for plaintext connections.
type tlsWriteBuffer struct {
	net.Conn

	mu  sync.Mutex // Needed because the reading goroutine also writes TLS alerts.
	buf *buffer    // Nil while nothing is held.
	err error      // The error of an earlier write.
}

func (g *tlsWriteBuffer) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.buf == nil {
		if g.err != nil {
			return 0, g.err
		}
		return g.Conn.Write(b)
	}
	if len(g.buf.b)+len(b) > cap(g.buf.b) {
		g.flushLocked()
	}
	if g.err != nil {
		return 0, g.err
	}
	g.buf.b = append(g.buf.b, b...)
	return len(b), nil
}

func (g *tlsWriteBuffer) flushLocked() {
	if g.err == nil && len(g.buf.b) > 0 {
		if _, g.err = g.Conn.Write(g.buf.b); g.err != nil {
			g.Conn.Close() // The sender has already been told that the write succeeded, so close the socket to make the reader notice the failure.
		}
	}
	g.buf.b = g.buf.b[:0]
}

// hold starts to buffer about size bytes, or writes what is buffered and stops.
func (g *tlsWriteBuffer) hold(on bool, size int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if on {
		g.buf = getBuffer(size)
		g.buf.b = g.buf.b[:0]
		return
	}
	g.flushLocked()
	putBuffer(g.buf)
	g.buf = nil
}
