package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	clientHost       = 0   // The other hosts have the ids of their nodes.
	firstAddressByte = 100 // The last byte of the client's IP address.
	interfaceName    = "bench"
	// maxPacketsInFlight is per link and direction. It is more than TCP's windows allow.
	maxPacketsInFlight = 4096
)

func hostAddress(id int32) string { return fmt.Sprint("192.0.2.", firstAddressByte+id) }

// packetNetwork gives each host a network namespace whose only link is a TUN device, and carries the packets between
// them. Unlike behind a proxy, a dropped packet is met with silence, and the port of a killed node refuses connections.
type packetNetwork struct {
	namespaces []*node.Namespace
	devices    []*os.File
	fault      atomic.Pointer[networkFault]
}

// networkFault returns what is added to the round trip of the connections that one host opens to another, and whether
// their packets are dropped.
type networkFault func(dialer, listener int32) (delay time.Duration, drop bool)

// create creates the hosts. The caller must call remove, also after an error.
func (n *packetNetwork) create(hosts int32) error {
	for range hosts {
		namespace, err := node.NewNamespace()
		if err != nil {
			return err
		}
		n.namespaces = append(n.namespaces, namespace)
		if err := namespace.Do(n.addDevice); err != nil {
			return fmt.Errorf("creating a TUN device: %w", err)
		}
	}
	for id := range hosts {
		go n.carry(id)
	}
	return nil
}

func (n *packetNetwork) addDevice() error {
	address := hostAddress(int32(len(n.devices))) + "/24"
	device, err := openTUN()
	if err != nil {
		return err
	}
	n.devices = append(n.devices, device)
	for _, args := range [][]string{
		{"ip", "address", "add", address, "dev", interfaceName}, {"ip", "link", "set", interfaceName, "mtu", "9000", "up"},
	} {
		if _, err := tool(args...); err != nil {
			return err
		}
	}
	return nil
}

func openTUN() (*os.File, error) {
	request, err := unix.NewIfreq(interfaceName)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), interfaceName), nil
}

// on runs f in a host's namespace. The sockets and processes that f creates stay there.
func (n *packetNetwork) on(host int32, f func() error) error {
	return n.namespaces[host].Do(f)
}

// dial connects from the client's host, with franz-go's default timeout.
func (n *packetNetwork) dial(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = n.on(clientHost, func() (err error) {
		c, err = (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, address)
		return err
	})
	return c, err
}

// carry delivers the packets that one host sends, until the network is removed.
func (n *packetNetwork) carry(from int32) {
	type delayed struct {
		packet []byte
		due    time.Time
	}
	links := make([]chan delayed, len(n.devices))
	for to := range links {
		links[to] = make(chan delayed, maxPacketsInFlight)
		defer close(links[to])
		go func() {
			for d := range links[to] {
				time.Sleep(time.Until(d.due))
				_, _ = n.devices[to].Write(d.packet) // TCP sends a lost packet again.
			}
		}()
	}
	buf := make([]byte, 64<<10)
	for size, err := n.devices[from].Read(buf); err == nil; size, err = n.devices[from].Read(buf) {
		if to, roundTrip, ok := n.route(from, buf); ok {
			links[to] <- delayed{slices.Clone(buf[:size]), time.Now().Add(roundTrip / 2)}
		}
	}
}

// route returns the destination of an IP packet and the round trip to it, or false if the packet is dropped.
func (n *packetNetwork) route(from int32, packet []byte) (to int32, roundTrip time.Duration, ok bool) {
	version, headerBytes, to := packet[0]>>4, packet[0]&15*4, int32(packet[19])-firstAddressByte
	if version != 4 || to < 0 || int(to) >= len(n.devices) {
		return 0, 0, false
	}
	fault := n.fault.Load()
	if fault == nil {
		return to, stretched(zoneRoundTrip), true
	}
	dialer, listener := from, to
	if sourcePort := binary.BigEndian.Uint16(packet[headerBytes:]); sourcePort == brokerPort || sourcePort == controllerPort {
		dialer, listener = to, from
	}
	delay, drop := (*fault)(dialer, listener)
	return to, stretched(zoneRoundTrip) + delay, !drop
}

func (n *packetNetwork) remove() {
	for _, f := range n.devices {
		f.Close()
	}
	for _, namespace := range n.namespaces {
		namespace.Close()
	}
}
