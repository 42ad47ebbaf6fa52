package discovery

import (
	"net"
	"sync/atomic"
)

// Loopback is the address of a machine that has no other.
const Loopback = "127.0.0.1"

// LocalAddress caches an address at which other nodes can reach this machine. The cache is cleared when inter-broker
// requests fail, since the network may have changed.
type LocalAddress struct {
	interfaceAddrs func() ([]net.Addr, error) // Nil is [net.InterfaceAddrs].
	cached         atomic.Pointer[string]
}

// Forget clears the cached address.
func (l *LocalAddress) Forget() { l.cached.Store(nil) }

// Host returns the machine's address, or loopback while it has no other.
func (l *LocalAddress) Host() string {
	if known := l.cached.Load(); known != nil {
		return *known
	}
	interfaceAddrs := l.interfaceAddrs
	if interfaceAddrs == nil {
		interfaceAddrs = net.InterfaceAddrs
	}
	all, err := interfaceAddrs()
	if err != nil {
		return Loopback
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			found := n.IP.String()
			l.cached.Store(&found)
			return found
		}
	}
	return Loopback
}

// HostOf returns the host at which others reach a bound address.
func (l *LocalAddress) HostOf(listening net.Addr) string {
	tcp, ok := listening.(*net.TCPAddr)
	switch {
	case !ok:
		return Loopback
	case tcp.IP.IsUnspecified():
		return l.Host()
	}
	return tcp.IP.String()
}
