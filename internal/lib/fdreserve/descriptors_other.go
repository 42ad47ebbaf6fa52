//go:build !unix

package fdreserve

import (
	"math"
	"net"
)

func openFileLimit() uintptr { return math.MaxInt }

// DescriptorOf returns 0, because this system has no limit on file descriptors.
func DescriptorOf(net.Conn) uintptr { return 0 }
