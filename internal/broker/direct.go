package broker

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// direct is the feature of a node that is reached without a proxy: see [controller.DirectVersion].
var direct = metadata.Feature{Name: controller.DirectVersion, Max: 1}

// isDirect reports whether this node's advertised address is its bound address rather than a proxy. It returns
// false if the host does not resolve quickly.
func (b *Broker) isDirect(ctx context.Context) bool {
	name, host, port := b.endpoint()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(found) == 0 {
		return false
	}
	return !slices.ContainsFunc(found, func(ip netip.Addr) bool { return !b.doors.listensAt(name, net.IP(ip.Unmap().AsSlice()), int(port)) })
}

// listensAt reports whether a listener is bound to the given local address.
func (l *listeners) listensAt(name string, ip net.IP, port int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range l.mu.open {
		if tcp, ok := d.net.Addr().(*net.TCPAddr); ok && d.Name == name {
			return tcp.Port == port && (tcp.IP.Equal(ip) || tcp.IP.IsUnspecified() && isOurs(ip))
		}
	}
	return false
}

// isOurs reports whether an address is one of this machine.
func isOurs(ip net.IP) bool {
	all, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}
