package zmtp

import (
	"net"
	"slices"
	"time"
)

// A read buffer starts small, because most connections are quiet, and grows when a read fills it.
const (
	minBuffer = 4 << 10
	maxBuffer = 64 << 10
)

// reader parses frames from a connection.
type reader struct {
	conn   net.Conn
	buf    []byte
	r, w   int           // buf[r:w] is not parsed yet.
	limit  int           // Maximum frame size.
	idle   time.Duration // Read timeout; 0 means none.
	before func()        // Called before each read, since a read may block for a long time.
}

// next returns the next frame.
func (r *reader) next() (frame, error) {
	for {
		flags, size, n, err := parseHeader(r.buf[r.r:r.w], r.limit)
		switch {
		case err != nil:
			return frame{}, err
		case n > 0 && r.w-r.r >= n+size:
			start := r.r + n
			r.r = start + size
			return frame{flags: flags, body: r.buf[start:r.r:r.r]}, nil
		case n > 0 && size > maxCopiedFrame:
			r.r += n
			body, err := r.large(size)
			return frame{flags: flags, body: body, owned: true}, err
		}
		if err := r.fill(); err != nil {
			return frame{}, err
		}
	}
}

// full reads n unframed bytes, which are valid until the next call.
func (r *reader) full(n int) ([]byte, error) {
	for r.w-r.r < n {
		if err := r.fill(); err != nil {
			return nil, err
		}
	}
	r.r += n
	return r.buf[r.r-n : r.r], nil
}

// fill reads once, after making space.
func (r *reader) fill() error {
	switch {
	case r.buf == nil:
		r.buf = make([]byte, minBuffer)
	case r.w == len(r.buf) && len(r.buf) < maxBuffer:
		grown := make([]byte, 2*len(r.buf))
		r.w = copy(grown, r.buf[r.r:r.w])
		r.buf, r.r = grown, 0
	default:
		r.w = copy(r.buf, r.buf[r.r:r.w])
		r.r = 0
	}
	n, err := r.read(r.buf[r.w:])
	r.w += n
	return err
}

// large reads a body of size bytes into its own buffer, which grows as data arrives.
func (r *reader) large(size int) ([]byte, error) {
	body := append(make([]byte, 0, min(size, maxBuffer)), r.buf[r.r:r.w]...)
	r.r = r.w
	for len(body) < size {
		if len(body) == cap(body) {
			body = slices.Grow(body, min(len(body), size-len(body)))
		}
		n, err := r.read(body[len(body):min(cap(body), size)])
		body = body[:len(body)+n]
		if err != nil {
			return nil, err
		}
	}
	return body[:size:size], nil
}

// read reads once. It returns an error only if nothing was read.
func (r *reader) read(p []byte) (int, error) {
	if r.before != nil {
		r.before()
	}
	if r.idle > 0 {
		if err := r.conn.SetReadDeadline(time.Now().Add(r.idle)); err != nil {
			return 0, err
		}
	}
	n, err := r.conn.Read(p)
	if n > 0 {
		return n, nil // The next read returns any error again.
	}
	return 0, err
}
