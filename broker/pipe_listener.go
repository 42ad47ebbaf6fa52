package broker

import (
	"context"
	"net"
	"sync"
)

// pipes is an in-memory listener.
type pipes struct {
	waiting chan net.Conn
	closed  chan struct{}
	close   func()
}

func newPipes() *pipes {
	p := &pipes{waiting: make(chan net.Conn), closed: make(chan struct{})}
	p.close = sync.OnceFunc(func() { close(p.closed) })
	return p
}

// Accept returns the next connection.
func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.waiting:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener.
func (p *pipes) Close() error {
	p.close()
	return nil
}

// Addr returns a placeholder loopback address. Clients get it in metadata and dial it through the program.
func (p *pipes) Addr() net.Addr { return inside }

var inside = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}

func (p *pipes) dial(ctx context.Context) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case p.waiting <- pipe{there}:
		return pipe{here}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// pipe is an in-memory connection that reports loopback addresses.
type pipe struct{ net.Conn }

// LocalAddr returns the listener's address.
func (pipe) LocalAddr() net.Addr { return inside }

// RemoteAddr also returns the listener's address.
func (pipe) RemoteAddr() net.Addr { return inside }
