//go:build unix

package listener

import (
	"math"
	"net"
	"syscall"
)

// reservedDescriptors is the number of file descriptors reserved for logs, capped at an eighth of the limit. Otherwise
// a connection flood could take partitions offline, because directories could no longer be synced.
const reservedDescriptors = 1000

// descriptorLimit returns the lowest file descriptor that connections may not use. The system always allocates the
// lowest free one.
func descriptorLimit() uintptr {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return math.MaxInt
	}
	most := uint64(r.Cur)
	return uintptr(min(most-min(most/8, reservedDescriptors), math.MaxInt))
}

// descriptorOf returns a connection's file descriptor, or 0 if it has none.
func descriptorOf(nc net.Conn) (fd uintptr) {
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
