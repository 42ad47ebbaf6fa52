package ports

import (
	"net"
	"syscall"
)

// Reserve binds a socket that never listens, and sets the port of the address if it is 0. Linux then refuses connections, and
// gives the port to no process that asks for a free one. With SO_REUSEADDR, which Go sets, a listener can share it.
func Reserve(address *net.TCPAddr) (release func(), err error) {
	v4 := &syscall.SockaddrInet4{Port: address.Port}
	copy(v4.Addr[:], address.IP.To4())
	family, at := syscall.AF_INET, syscall.Sockaddr(v4)
	if address.IP != nil && address.IP.To4() == nil {
		family, at = syscall.AF_INET6, &syscall.SockaddrInet6{Port: address.Port, Addr: [16]byte(address.IP)}
	}
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	release = func() { _ = syscall.Close(fd) }
	if address.Port, err = bind(fd, at, address.Port); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

func bind(fd int, at syscall.Sockaddr, wanted int) (port int, err error) {
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return wanted, err
	}
	if err := syscall.Bind(fd, at); err != nil {
		return wanted, err
	}
	switch at, err = syscall.Getsockname(fd); at := at.(type) {
	case *syscall.SockaddrInet4:
		return at.Port, nil
	case *syscall.SockaddrInet6:
		return at.Port, nil
	}
	return wanted, err
}

// ShutDown stops a listener at once. After Close alone, it would listen on in a child process that is just being started.
func ShutDown(l *net.TCPListener) {
	if raw, err := l.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RD) })
	}
	_ = l.Close()
}
