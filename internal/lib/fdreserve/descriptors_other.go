//go:build !unix

package fdreserve

import (
	"math"
	"net"
)

// OpenFileLimit returns the process's limit on open file descriptors.
func OpenFileLimit() uintptr { return math.MaxInt }

// DescriptorOf returns 0, because this system has no limit on file descriptors.
func DescriptorOf(net.Conn) uintptr { return 0 }
