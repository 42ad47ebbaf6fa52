package listener

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// handshakePatience is the TLS handshake timeout. Until the handshake completes, the peer is unidentified.
const handshakePatience = 10 * time.Second

// handshakeRecord is the first byte of a TLS handshake. A Kafka request starting with it would exceed 350 MiB.
const handshakeRecord = 0x16

// encrypt routes all traffic through TLS.
func (c *Conn) encrypt(over net.Conn, config *tls.Config) {
	g := &gather{Conn: over}
	t := tls.Server(g, config)
	c.net, c.frames.conn, c.cork = t, t, g.hold
	c.secret.Store(t)
}

// letChoose inspects the first bytes of a connection on which TLS is optional. A plaintext client keeps the raw
// socket, and with it sendfile.
func (c *Conn) letChoose() error {
	f := &c.frames
	if err := f.fill(); err != nil || f.buf[0] != handshakeRecord {
		return err
	}
	if config := c.server.opts.OptionalTLS(); config != nil {
		c.encrypt(reread{c.socket, io.MultiReader(bytes.NewReader(bytes.Clone(f.buf[:f.w])), c.socket)}, config)
		f.w = 0
	}
	return nil
}

// reread is a connection whose first bytes were looked at.
type reread struct {
	net.Conn
	whole io.Reader
}

func (r reread) Read(b []byte) (int, error) { return r.whole.Read(b) }

// shakeHands performs the TLS handshake if the listener requires TLS, or allows it and the client starts it.
func (c *Conn) shakeHands() error {
	if o := &c.server.opts; o.TLS == nil && o.OptionalTLS != nil {
		if err := c.letChoose(); err != nil {
			return err
		}
	}
	t := c.secret.Load()
	if t == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakePatience)
	defer cancel()
	err := t.HandshakeContext(ctx)
	if plain := (tls.RecordHeaderError{}); errors.As(err, &plain) && plain.Conn != nil {
		return fmt.Errorf("listener: the client does not speak TLS: %w", err)
	}
	return err
}

// Certificate returns the verified client certificate, or nil if there is none. Call it from Handle.
func (c *Conn) Certificate() *x509.Certificate {
	if t := c.secret.Load(); t != nil {
		if chain := t.ConnectionState().VerifiedChains; len(chain) > 0 {
			return chain[0][0]
		}
	}
	return nil
}

// hangUp closes the connection. Sending the TLS close_notify alert can block if the client is not reading, so it
// runs in the background.
func (c *Conn) hangUp() {
	t := c.secret.Load()
	if t == nil {
		c.socket.Close()
		return
	}
	if g, ok := t.NetConn().(*gather); ok {
		if !g.mu.TryLock() { // A write is in progress and may never finish, so close without close_notify.
			g.Conn.Close()
			return
		}
		g.mu.Unlock()
	}
	t.NetConn().SetReadDeadline(time.Unix(1, 0)) // Unblock the reader too.
	c.server.running.Go(func() { t.Close() })
}

// gatherBytes is how much is written at once: TLS writes each of its records, 16 KiB, by itself, and
// the calls cost more than the encryption.
const gatherBytes = 128 << 10

var gathered = sync.Pool{New: func() any { b := make([]byte, 0, gatherBytes); return &b }}

// gather buffers TLS records while a response is sent in pieces, as corker does for plaintext connections.
type gather struct {
	net.Conn

	mu  sync.Mutex // Alerts come from the reader.
	buf *[]byte    // Nil while nothing is held.
	err error      // Of an earlier write.
}

func (g *gather) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.buf == nil {
		if g.err != nil {
			return 0, g.err
		}
		return g.Conn.Write(b)
	}
	if len(*g.buf)+len(b) > gatherBytes {
		g.flushLocked()
	}
	if g.err != nil {
		return 0, g.err
	}
	*g.buf = append(*g.buf, b...)
	return len(b), nil
}

func (g *gather) flushLocked() {
	if g.err == nil && len(*g.buf) > 0 {
		if _, g.err = g.Conn.Write(*g.buf); g.err != nil {
			g.Conn.Close() // The sender assumes that the write succeeded, so the reader must notice the failure.
		}
	}
	*g.buf = (*g.buf)[:0]
}

func (g *gather) hold(on bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if on {
		g.buf = gathered.Get().(*[]byte)
		return
	}
	g.flushLocked()
	if cap(*g.buf) == gatherBytes {
		gathered.Put(g.buf)
	}
	g.buf = nil
}
