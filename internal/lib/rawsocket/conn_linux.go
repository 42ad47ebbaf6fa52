//go:build !race

package rawsocket

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxBytes limits a raw call, because the garbage collector cannot interrupt one. Larger transfers use ordinary calls.
const maxBytes = 64 << 10

// Wrap returns a connection that behaves like c. It changes only a [net.TCPConn], which remains usable.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	w := &conn{Conn: c, raw: raw}
	w.in.attempt, w.out.attempt = w.in.read, w.out.write
	return w
}

type conn struct {
	net.Conn
	raw     syscall.RawConn
	in, out transfer
}

// transfer holds the arguments and results of one direction, so that a call allocates no closure.
type transfer struct {
	mu      sync.Mutex // Held while the transfer waits for the socket.
	attempt func(fd uintptr) (isDone bool)
	rest    []byte
	errno   syscall.Errno
}

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 || len(b) > maxBytes {
		return c.Conn.Read(b)
	}
	n, err := c.run("read", c.raw.Read, &c.in, b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	if len(b) == 0 || len(b) > maxBytes {
		return c.Conn.Write(b)
	}
	return c.run("write", c.raw.Write, &c.out, b)
}

// run repeats a transfer's attempt whenever the socket is ready. It returns the errors that package net would.
func (c *conn) run(op string, poll func(func(uintptr) bool) error, t *transfer, b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rest, t.errno = b, 0
	err := poll(t.attempt)
	n := len(b) - len(t.rest)
	t.rest = nil
	if failed, ok := err.(*net.OpError); ok {
		failed.Op = op
	} else if t.errno != 0 {
		err = &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, t.errno)}
	}
	return n, err
}

func (t *transfer) read(fd uintptr) (isDone bool) {
	t.call(syscall.SYS_READ, fd)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) (isDone bool) {
	for t.errno = 0; t.errno == 0 && len(t.rest) > 0; {
		t.call(syscall.SYS_WRITE, fd)
	}
	return t.errno != syscall.EAGAIN
}

func (t *transfer) call(number, fd uintptr) {
	var n uintptr
	for t.errno = syscall.EINTR; t.errno == syscall.EINTR; {
		if monitorAlarm.allowsRawCall() {
			n, _, t.errno = syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(&t.rest[0])), uintptr(len(t.rest)))
		} else {
			n, _, t.errno = syscall.Syscall(number, fd, uintptr(unsafe.Pointer(&t.rest[0])), uintptr(len(t.rest)))
		}
	}
	if t.errno == 0 {
		t.rest = t.rest[n:]
	}
}
