package discovery

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
)

// Loopback is the address used when the machine has no other address.
const Loopback = "127.0.0.1"

// LocalAddress caches an address at which other nodes can reach this machine. The cache is cleared when inter-broker
// requests fail, since the network may have changed.
type LocalAddress struct {
	// Log, if not nil, gets one warning each time that the machine is found to have only Loopback.
	Log *slog.Logger
	// Interfaces lists the machine's addresses; nil is [net.InterfaceAddrs].
	Interfaces func() ([]net.Addr, error)

	cached atomic.Pointer[string]
	warned atomic.Bool
}

// Forget clears the cached address.
func (l *LocalAddress) Forget() { l.cached.Store(nil) }

// Host returns the machine's address, or Loopback while it has no other.
func (l *LocalAddress) Host() string {
	if cached := l.cached.Load(); cached != nil {
		return *cached
	}
	all, err := l.routable()
	if err != nil {
		if l.Log != nil && !l.warned.Swap(true) {
			l.Log.Warn("advertising "+Loopback+" for a listener on all interfaces, so other machines cannot reach this node: set advertised.listeners (--advertise)", "err", err)
		}
		return Loopback
	}
	host := all[0].String()
	l.cached.Store(&host)
	l.warned.Store(false)
	return host
}

// PreferPrivate returns a private IPv4 address of the machine if it has one, and otherwise any routable one.
func (l *LocalAddress) PreferPrivate() (net.IP, error) {
	all, err := l.routable()
	if err != nil {
		return nil, err
	}
	return all[max(0, slices.IndexFunc(all, func(ip net.IP) bool { return ip.To4() != nil && ip.IsPrivate() }))], nil
}

// routable returns the addresses that other machines may be able to reach. It fails if there is none.
func (l *LocalAddress) routable() (ips []net.IP, err error) {
	list := l.Interfaces
	if list == nil {
		list = net.InterfaceAddrs
	}
	all, err := list()
	if err != nil {
		return nil, fmt.Errorf("cannot list the network interfaces (a systemd unit must allow AF_NETLINK): %w", err)
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			ips = append(ips, n.IP)
		}
	}
	if ips == nil {
		return nil, errors.New("this machine has only loopback and link-local addresses")
	}
	return ips, nil
}

// HostOf returns the host at which other nodes reach a listener bound to the given address.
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
