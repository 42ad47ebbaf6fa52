package discovery

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
)

// The interfaces are listed again only after Forget, or while the machine has only a loopback address.
func TestLocalAddressIsCached(t *testing.T) {
	lookups, cidr := 0, "127.0.0.1/8"
	m := LocalAddress{Interfaces: func() ([]net.Addr, error) {
		lookups++
		ip, network, err := net.ParseCIDR(cidr)
		return []net.Addr{&net.IPNet{IP: ip, Mask: network.Mask}}, err
	}}
	f := func(want string, wantLookups int) {
		t.Helper()
		lookups = 0
		for range 5 {
			if got := m.HostOf(&net.TCPAddr{IP: net.IPv4zero}); got != want {
				t.Errorf("host is %s, want %s", got, want)
			}
		}
		if lookups != wantLookups {
			t.Errorf("the interfaces were listed %d times, want %d", lookups, wantLookups)
		}
	}
	f(Loopback, 5) // The machine may get an address at any time.
	cidr = "10.0.0.1/24"
	f("10.0.0.1", 1)
	cidr = "10.0.0.2/24"
	f("10.0.0.1", 0)
	m.Forget()
	f("10.0.0.2", 1)
	if got := m.HostOf(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 9)}); got != "10.0.0.9" {
		t.Errorf("a listener bound to one address cidr the host %s", got)
	}
}

// Falling back to loopback is logged once, with its cause.
func TestLoopbackFallbackWarns(t *testing.T) {
	var log bytes.Buffer
	l := LocalAddress{Log: slog.New(slog.NewTextHandler(&log, nil)), Interfaces: func() ([]net.Addr, error) { return nil, syscall.EAFNOSUPPORT }}
	for range 3 {
		if got := l.Host(); got != Loopback {
			t.Errorf("host is %s", got)
		}
	}
	if text := log.String(); strings.Count(text, "level=WARN") != 1 || !strings.Contains(text, "advertised.listeners") || !strings.Contains(text, "AF_NETLINK") {
		t.Errorf("log: %s", text)
	}
}
