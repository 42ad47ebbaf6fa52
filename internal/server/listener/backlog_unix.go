//go:build unix

package listener

import (
	"net"
	"syscall"
)

// SetBacklog sets the listen backlog of l, subject to the system's own limit. It does nothing if connections is
// below 1 or l is not a TCP listener.
func SetBacklog(l net.Listener, connections int) error {
	tcp, ok := l.(*net.TCPListener)
	if !ok || connections < 1 {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	var listenErr error
	// Calling listen again on a listening socket changes its backlog.
	err = raw.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), connections) })
	if err != nil {
		return err
	}
	return listenErr
}
