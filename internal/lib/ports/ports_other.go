//go:build !linux

package ports

import "net"

// Reserve does nothing, because other systems differ in how they treat a port that is bound without a listener.
func Reserve(*net.TCPAddr) (release func(), err error) { return nil, nil }

// ShutDown closes a listener.
func ShutDown(l *net.TCPListener) { _ = l.Close() }
