// Package crowd plays thousands of ordinary clients whose number or settings overload a node. They send encoded requests
// and discard the responses, so that they cost much less than the node. It must not know which broker it talks to.
package crowd

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/sasl"
)

// Endpoint is a listener, and how to connect to it.
type Endpoint struct {
	Addr string
	TLS  *tls.Config    // Nil means plaintext.
	SASL sasl.Mechanism // Nil means no authentication.
	// Dial, if not nil, opens the TCP connections.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Conn is the connection of one client, with one request in flight at most.
type Conn struct {
	socket, stream net.Conn // The stream is the socket, or TLS on top of it.
	reader         *bufio.Reader
	formatter      *kmsg.RequestFormatter
}

// Open returns a connection that has completed its handshake, an ApiVersions request and its authentication. The
// context bounds only those.
func (e Endpoint) Open(ctx context.Context, clientID string) (*Conn, error) {
	dial := e.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	socket, err := dial(ctx, "tcp", e.Addr)
	if err != nil {
		return nil, err
	}
	c := &Conn{socket: socket, stream: socket, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
	if e.TLS != nil {
		c.stream = tls.Client(socket, e.TLS)
	}
	c.reader = bufio.NewReader(c.stream)
	keep := context.AfterFunc(ctx, c.Close)
	_, err = c.Exchange(c.Encode(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "crowd", ClientSoftwareVersion: "1.0"}))
	if err == nil && e.SASL != nil {
		err = c.authenticate(ctx, e.SASL)
	}
	if !keep() {
		return nil, ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close closes the socket, which also ends a call that waits.
func (c *Conn) Close() { _ = c.socket.Close() }

// Encode returns the frame of a request, which can be sent repeatedly.
func (c *Conn) Encode(q kmsg.Request) []byte { return c.formatter.AppendRequest(nil, q, 1) }

// Send sends a frame.
func (c *Conn) Send(frame []byte) error {
	_, err := c.stream.Write(frame)
	return err
}

// Exchange sends a frame, discards the response, and returns its size.
func (c *Conn) Exchange(frame []byte) (size int, err error) {
	if err := c.Send(frame); err != nil {
		return 0, err
	}
	return c.Discard()
}

// Discard reads a response, and returns its size.
func (c *Conn) Discard() (size int, err error) {
	if size, err = c.readSize(); err != nil {
		return 0, err
	}
	return size, c.skip(size)
}

func (c *Conn) readSize() (int, error) {
	prefix, err := c.reader.Peek(4)
	if err != nil {
		return 0, err
	}
	size := int(binary.BigEndian.Uint32(prefix))
	return size, c.skip(len(prefix))
}

// skip reads large responses in large pieces, without a large buffer for each connection.
func (c *Conn) skip(size int) error {
	if size <= c.reader.Size() {
		_, err := c.reader.Discard(size)
		return err
	}
	buf := make([]byte, 64<<10)
	for size > 0 {
		n, err := c.reader.Read(buf[:min(size, len(buf))])
		if size -= n; err != nil && size > 0 {
			return err
		}
	}
	return nil
}

// Request sends a request, and decodes the response.
func (c *Conn) Request(q kmsg.Request) (kmsg.Response, error) {
	if err := c.Send(c.Encode(q)); err != nil {
		return nil, err
	}
	return c.Receive(q)
}

// Receive decodes the response to a request that has been sent.
func (c *Conn) Receive(q kmsg.Request) (kmsg.Response, error) {
	size, err := c.readSize()
	if err != nil {
		return nil, err
	}
	header := 4 // The correlation id, and in flexible versions an empty list of tags.
	if q.IsFlexible() {
		header++
	}
	if size < header {
		return nil, fmt.Errorf("a response has only %d bytes", size)
	}
	frame, r := make([]byte, size), q.ResponseKind()
	if _, err := io.ReadFull(c.reader, frame); err != nil {
		return nil, err
	}
	return r, r.ReadFrom(frame[header:])
}
