package broker

import (
	"net"
	"sync/atomic"
)

const loopback = "127.0.0.1"

// machine caches an address at which other nodes can reach this machine. The cache is cleared when inter-broker
// requests fail, since the network may have changed.
type machine struct {
	look  func() ([]net.Addr, error) // Nil is [net.InterfaceAddrs].
	known atomic.Pointer[string]
}

// forget clears the cached address.
func (m *machine) forget() { m.known.Store(nil) }

// address returns the machine's address, or loopback while it has no other.
func (m *machine) address() string {
	if known := m.known.Load(); known != nil {
		return *known
	}
	look := m.look
	if look == nil {
		look = net.InterfaceAddrs
	}
	all, err := look()
	if err != nil {
		return loopback
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			found := n.IP.String()
			m.known.Store(&found)
			return found
		}
	}
	return loopback
}

// hostOf returns the host at which others reach a bound address.
func (m *machine) hostOf(listening net.Addr) string {
	tcp, ok := listening.(*net.TCPAddr)
	switch {
	case !ok:
		return loopback
	case tcp.IP.IsUnspecified():
		return m.address()
	}
	return tcp.IP.String()
}
