//go:build integration

package node

import (
	"fmt"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Network is a bridge named "hub" that connects numbered machines and the test's process.
type Network struct {
	t        *testing.T
	bridge   *netlink.Bridge
	machines map[int]*machine
	dropped  map[Link]int // The number of active faults that drop packets on each link.
}

// machine is a network namespace with one interface.
type machine struct {
	links *netlink.Handle
	port  netlink.Link // eth0 inside the namespace.
	moves int          // The number of address changes.
}

// Link is the direction from one machine to another.
type Link struct{ From, To int }

// TestHost is the machine number of the test's process.
const TestHost = 254

// NewNetwork returns a network without machines. It needs [OwnNetwork].
func NewNetwork(t *testing.T) *Network {
	t.Helper()
	requireNamespace(t, ownNetwork)
	n := &Network{t: t, bridge: &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "hub"}}, machines: map[int]*machine{}, dropped: map[Link]int{}}
	must(t, netlink.LinkAdd(n.bridge))
	must(t, netlink.AddrAdd(n.bridge, n.subnetAddress(TestHost)))
	must(t, netlink.LinkSetUp(n.bridge))
	return n
}

// Address returns a machine's current address, which is 10.0.0.ID at first. Addresses are never reused.
func (n *Network) Address(id int) net.IP {
	moves := 0
	if m := n.machines[id]; m != nil {
		moves = m.moves
	}
	return net.IPv4(10, byte(moves>>8), byte(moves), byte(id)).To4()
}

func (n *Network) subnetAddress(id int) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: n.Address(id), Mask: net.CIDRMask(8, 32)}}
}

// Add connects a new machine to the bridge's interface "portID", and returns its namespace for [Node.Namespace].
func (n *Network) Add(id int) *Namespace {
	n.t.Helper()
	ns, err := NewNamespace()
	must(n.t, err)
	n.t.Cleanup(func() { _ = ns.Close() })
	outer := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: fmt.Sprint("port", id), MasterIndex: n.bridge.Index}, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns.FD()),
	}
	must(n.t, netlink.LinkAdd(outer))
	must(n.t, netlink.LinkSetUp(outer))
	m := &machine{}
	n.machines[id] = m
	m.links, err = netlink.NewHandleAt(netns.NsHandle(ns.FD()))
	must(n.t, err)
	m.port, err = m.links.LinkByName("eth0")
	must(n.t, err)
	must(n.t, m.links.AddrAdd(m.port, n.subnetAddress(id)))
	must(n.t, m.links.LinkSetUp(m.port))
	return ns
}

// Move gives a machine a new address. Links that drop packets to it keep dropping them.
func (n *Network) Move(id int) {
	n.t.Helper()
	m := n.machines[id]
	must(n.t, m.links.AddrDel(m.port, n.subnetAddress(id)))
	m.moves++
	must(n.t, m.links.AddrAdd(m.port, n.subnetAddress(id)))
	for l := range n.dropped {
		if l.To == id {
			must(n.t, n.machines[l.From].links.NeighSet(n.blackHole(l)))
		}
	}
}

// Drop makes the network drop all packets from one machine to another. The reverse direction still works.
func (n *Network) Drop(l Link) {
	n.t.Helper()
	if n.dropped[l]++; n.dropped[l] == 1 {
		must(n.t, n.machines[l.From].links.NeighSet(n.blackHole(l)))
	}
}

// Restore undoes one call of Drop.
func (n *Network) Restore(l Link) {
	n.t.Helper()
	if n.dropped[l]--; n.dropped[l] == 0 {
		delete(n.dropped, l)
		must(n.t, n.machines[l.From].links.NeighDel(n.blackHole(l)))
	}
}

// DropFromPort drops all that a machine sends from a port. The connections that it opens itself still work.
func (n *Network) DropFromPort(id int, port uint16) (restore func()) {
	n.t.Helper()
	rule, links := netlink.NewRule(), n.machines[id].links
	rule.Priority, rule.Type, rule.Sport = 1, unix.FR_ACT_BLACKHOLE, netlink.NewRulePortRange(port, port)
	must(n.t, links.RuleAdd(rule))
	return func() { must(n.t, links.RuleDel(rule)) }
}

// blackHole returns an ARP entry that sends a link's packets to a hardware address that no machine has.
func (n *Network) blackHole(l Link) *netlink.Neigh {
	unused := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	return &netlink.Neigh{LinkIndex: n.machines[l.From].port.Attrs().Index, IP: n.Address(l.To), HardwareAddr: unused, State: netlink.NUD_PERMANENT}
}

// AddLoopbackAddresses gives the test's process more IP addresses. It needs [OwnNetwork].
func AddLoopbackAddresses(t *testing.T, addresses ...string) {
	t.Helper()
	requireNamespace(t, ownNetwork)
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	for _, ip := range addresses {
		must(t, netlink.AddrAdd(lo, &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP(ip))}))
	}
}
