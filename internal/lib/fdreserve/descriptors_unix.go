//go:build unix

package fdreserve

import (
	"math"
	"net"
	"syscall"
)

// OpenFileLimit returns the process's limit on open file descriptors.
func OpenFileLimit() uintptr {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return math.MaxInt
	}
	return uintptr(min(uint64(r.Cur), math.MaxInt))
}

// DescriptorOf returns a connection's file descriptor, or 0 if it has none.
func DescriptorOf(nc net.Conn) (fd uintptr) {
	if tls, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = tls.NetConn()
	}
	if sc, ok := nc.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = n }) // A closed connection has no descriptor.
		}
	}
	return fd
}
