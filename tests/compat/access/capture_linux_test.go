//go:build integration

package access

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/layout"
)

const (
	// captureBufferBytes lets the kernel hold all packets between two calls of take, so that a busy machine drops none.
	captureBufferBytes = 1 << 29
	// overlapBytes is more than any text that a capture looks for, which may span two segments.
	overlapBytes = 64
)

// capture reads the packets of the test's own network namespace.
type capture struct {
	t         *testing.T
	socket    int
	listeners map[uint16]string   // Their names, by port.
	texts     map[string][][]byte // The encodings of each text to look for.
	flows     map[[2]uint16]*flow // By source and destination port.
}

// flow is one direction of a connection.
type flow struct {
	isTLS bool
	tail  []byte
}

// traffic summarizes packets by the name of the listener, on any node.
type traffic struct {
	clear          map[string][]string // The texts that were readable.
	plaintextBytes map[string]int
	responseBytes  map[string]int
}

// startCapture must be called after node.OwnNetwork, and before the nodes start.
func startCapture(t *testing.T, files []*layout.File, texts ...string) *capture {
	t.Helper()
	c := &capture{t: t, listeners: map[uint16]string{}, texts: map[string][][]byte{}, flows: map[[2]uint16]*flow{}}
	for _, f := range files {
		for _, l := range f.Listeners() {
			c.listeners[netip.MustParseAddrPort(l.Addr).Port()] = l.Name
		}
	}
	for _, text := range texts {
		c.texts[text] = encodings([]byte(text))
	}
	loopback, err := net.InterfaceByName("lo")
	must(t, err)
	c.socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { _ = unix.Close(c.socket) })
	must(t, unix.SetsockoptInt(c.socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBufferBytes))
	ipv4 := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP)) // The layouts have only IPv4 addresses.
	must(t, unix.Bind(c.socket, &unix.SockaddrLinklayer{Protocol: ipv4, Ifindex: loopback.Index}))
	return c
}

// encodings returns a text, and its base64 at each alignment, because JSON, tunnels and basic authentication use that.
func encodings(text []byte) [][]byte {
	all := [][]byte{text}
	for skip := range 3 {
		rest := text[skip:]
		all = append(all, base64.StdEncoding.AppendEncode(nil, rest[:len(rest)/3*3]))
	}
	return all
}

// take returns the traffic since the previous call. It fails the test if the kernel has dropped a packet.
func (c *capture) take() traffic {
	c.t.Helper()
	seen := traffic{map[string][]string{}, map[string]int{}, map[string]int{}}
	for packet := make([]byte, 1<<20); ; {
		n, err := unix.Read(c.socket, packet)
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		must(c.t, err)
		c.inspect(packet[:n], seen)
	}
	stats, err := unix.GetsockoptTpacketStats(c.socket, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if must(c.t, err); stats.Drops > 0 {
		c.t.Fatalf("the capture has missed %d of %d packets", stats.Drops, stats.Packets)
	}
	return seen
}

func (c *capture) inspect(packet []byte, seen traffic) {
	const synFlag, tlsHandshake, tlsAlert = 0x02, "\x16\x03", "\x15\x03"
	var ports [2]uint16 // All other protocols count as one flow.
	payload := packet[packet[0]&0x0f*4:]
	if packet[9] == unix.IPPROTO_TCP {
		ports = [2]uint16{binary.BigEndian.Uint16(payload), binary.BigEndian.Uint16(payload[2:])}
		if payload[13]&synFlag != 0 {
			delete(c.flows, ports)
		}
		payload = payload[payload[12]>>4*4:]
	}
	if len(payload) == 0 {
		return
	}
	if c.flows[ports] == nil {
		c.flows[ports] = &flow{isTLS: bytes.HasPrefix(payload, []byte(tlsHandshake)) || bytes.HasPrefix(payload, []byte(tlsAlert))}
	}
	f, listener := c.flows[ports], cmp.Or(c.listeners[ports[0]], c.listeners[ports[1]], "another port")
	if c.listeners[ports[0]] != "" {
		seen.responseBytes[listener] += len(payload)
	}
	if !f.isTLS {
		seen.plaintextBytes[listener] += len(payload)
	}
	window := slices.Concat(f.tail, payload)
	endsInPayload := func(text []byte) bool { return bytes.Contains(window[max(0, len(f.tail)-len(text)+1):], text) }
	for text, encoded := range c.texts {
		if !slices.Contains(seen.clear[listener], text) && slices.ContainsFunc(encoded, endsInPayload) {
			seen.clear[listener] = append(seen.clear[listener], text)
		}
	}
	f.tail = window[max(0, len(window)-overlapBytes):]
}
