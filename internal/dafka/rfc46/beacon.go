package rfc46

import (
	"net/netip"
	"strconv"
)

// Beacon message types. Each field of a message is a separate frame.
const (
	welcome = "W"
	beacon  = "B"
)

// Welcome returns the message that a tower sends to each new subscriber.
func Welcome() []byte { return []byte(welcome) }

// IsWelcome reports whether frames are a tower's welcome.
func IsWelcome(frames [][]byte) bool { return len(frames) == 1 && string(frames[0]) == welcome }

// Beacon is the announcement that a node sends to its towers.
type Beacon struct {
	Address string // The node's identity.
	Host    string // The advertised host, or "" to let the tower derive it.
	Port    uint16
}

// Frames encodes b.
func (b Beacon) Frames() [][]byte {
	return [][]byte{[]byte(beacon), []byte(b.Address), []byte(b.Host), strconv.AppendUint(nil, uint64(b.Port), 10)}
}

// ParseBeacon parses a node's beacon.
func ParseBeacon(frames [][]byte) (Beacon, error) {
	if len(frames) != 4 || string(frames[0]) != beacon {
		return Beacon{}, ErrFrames
	}
	b := Beacon{Address: string(frames[1]), Host: string(frames[2])}
	if b.Address == "" || CheckName(b.Address) != nil || CheckName(b.Host) != nil {
		return Beacon{}, ErrName
	}
	port, err := strconv.ParseUint(string(frames[3]), 10, 16)
	if err != nil || port == 0 {
		return Beacon{}, ErrName
	}
	b.Port = uint16(port)
	return b, nil
}

// Peer is a node as announced by a tower.
type Peer struct {
	Address  string
	Endpoint string // tcp://host:port
}

// Frames encodes p.
func (p Peer) Frames() [][]byte {
	return [][]byte{[]byte(beacon), []byte(p.Address), []byte(p.Endpoint)}
}

// maxEndpoint fits the longest host plus tcp://, brackets and a port.
const maxEndpoint = maxName + 16

// ParsePeer parses a tower's announcement of a node.
func ParsePeer(frames [][]byte) (Peer, error) {
	if len(frames) != 3 || string(frames[0]) != beacon {
		return Peer{}, ErrFrames
	}
	if len(frames[1]) == 0 || len(frames[1]) > maxName || len(frames[2]) == 0 || len(frames[2]) > maxEndpoint {
		return Peer{}, ErrName
	}
	return Peer{Address: string(frames[1]), Endpoint: string(frames[2])}, nil
}

// Tower rewrites beacons into peer announcements, which is a tower's only job.
type Tower struct {
	// Own is this host's first non-loopback address, if any. It is advertised for nodes that connect to the tower
	// over loopback.
	Own netip.Addr
}

// Rewrite returns the announcement for a beacon. from is the beacon's source address, or invalid if unknown.
func (t Tower) Rewrite(b Beacon, from netip.Addr) Peer {
	host := b.Host
	if host == "" {
		host = t.host(from.Unmap()).WithZone("").String()
	}
	return Peer{Address: b.Address, Endpoint: "tcp://" + bracketed(host) + ":" + strconv.Itoa(int(b.Port))}
}

func (t Tower) host(from netip.Addr) netip.Addr {
	if from.IsValid() && !from.IsLoopback() && !from.IsUnspecified() {
		return from
	}
	if t.Own.IsValid() {
		return t.Own.Unmap()
	}
	if from.IsLoopback() {
		return from
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// bracketed encloses host in brackets if it is an IPv6 address.
func bracketed(host string) string {
	if a, err := netip.ParseAddr(host); err == nil && a.Is6() {
		return "[" + host + "]"
	}
	return host
}
