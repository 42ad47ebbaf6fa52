//go:build !linux || race

package rawsocket

import "net"

// Wrap returns c. Other systems have no stable system call interface, and the race detector needs to see each call.
func Wrap(c net.Conn) net.Conn { return c }
