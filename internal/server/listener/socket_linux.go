package listener

import (
	"net"

	"golang.org/x/sys/unix"
)

// control calls f with the descriptor of a TCP connection that is still open.
func control(c net.Conn, f func(fd int)) {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}

// corker returns a function that toggles TCP_CORK, so that a response header shares packets with the file sections
// that follow it.
func corker(c net.Conn) func(on bool) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return func(bool) {}
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return func(bool) {}
	}
	return func(on bool) {
		v := 0
		if on {
			v = 1
		}
		// Failing to cork costs packets, nothing else.
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, v) })
	}
}

// limitUnsent makes writes wait while the socket has n bytes that it has not sent. 0 restores the system's limit. Unlike
// SO_SNDBUF, it leaves the kernel free to size the buffer for the link.
func limitUnsent(c net.Conn, n int) {
	control(c, func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, n) })
}

// unsentBytes returns the bytes that the socket has not sent, or 0 if that is unknown.
func unsentBytes(c net.Conn) (n int) {
	control(c, func(fd int) {
		if unsent, err := unix.IoctlGetUint32(fd, unix.SIOCOUTQNSD); err == nil {
			n = int(unsent)
		}
	})
	return n
}

// acknowledgedBytes returns the bytes that the peer has received so far, or 0 if that is unknown.
func acknowledgedBytes(c net.Conn) (n uint64) {
	control(c, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = info.Bytes_acked
		}
	})
	return n
}

// hasPeerClosed reports whether the peer is known to have closed the connection, even if data remains to be read.
func hasPeerClosed(c net.Conn) (closed bool) {
	control(c, func(fd int) {
		events := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(events, 0)
		closed = err == nil && n > 0
	})
	return closed
}

// receiveBuffer returns the memory that the socket may use for received bytes, or 0 if that is unknown.
func receiveBuffer(c net.Conn) (n int) {
	control(c, func(fd int) { n, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF) })
	return n
}

// limitReceiveBuffer fixes what receiveBuffer returns. The kernel doubles the value that it is given.
func limitReceiveBuffer(c net.Conn, n int) {
	control(c, func(fd int) { _ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, n/2) })
}

// autotuneReceiveBuffer lets the kernel size the buffer again, which takes Linux 5.15.
func autotuneReceiveBuffer(c net.Conn) {
	control(c, func(fd int) {
		if locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err == nil {
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks&^unix.SOCK_RCVBUF_LOCK)
		}
	})
}
