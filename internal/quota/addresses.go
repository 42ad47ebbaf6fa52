package quota

import (
	"net/netip"
	"strconv"
	"strings"
)

// ParseAddress parses an IP address as leniently as Kafka does. An IPv4 address may have leading zeros, which are
// ignored, and fewer than four parts, the last of which fills the rest (127.1 is 127.0.0.1). An IPv6 address may be
// in brackets.
func ParseAddress(text string) (netip.Addr, bool) {
	if inner, ok := strings.CutPrefix(text, "["); ok {
		inner, ok = strings.CutSuffix(inner, "]")
		a, err := netip.ParseAddr(inner)
		return a, ok && err == nil && a.Is6()
	}
	if a, err := netip.ParseAddr(text); err == nil {
		return a, true
	}
	return shortAddress(text)
}

// maxShortAddress is the maximum length of an IPv4 address that Kafka accepts.
const maxShortAddress = len("255.255.255.255")

func shortAddress(text string) (netip.Addr, bool) {
	parts := strings.Split(text, ".")
	if len(text) > maxShortAddress || len(parts) > 4 {
		return netip.Addr{}, false
	}
	var all uint64
	for i, p := range parts {
		bits := 8
		if i == len(parts)-1 {
			bits = 8 * (5 - len(parts)) // The last part fills all remaining bits.
		}
		n, err := strconv.ParseUint(p, 10, 64)
		if err != nil || n >= 1<<bits {
			return netip.Addr{}, false
		}
		all = all<<bits | n
	}
	return netip.AddrFrom4([4]byte{byte(all >> 24), byte(all >> 16), byte(all >> 8), byte(all)}), true
}

// Addresses returns per-address limits for an [AddressMeter]. The meter treats each address as a client ID
// without a user.
func Addresses(bounds map[Part]float64) Limits {
	clients := make(map[Entity]float64, len(bounds))
	for p, v := range bounds {
		clients[Entity{Client: p}] = v
	}
	return NewLimits(clients)
}
