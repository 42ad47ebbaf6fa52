//go:build integration

package cluster

import (
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// network is a bridge that connects the machines and this process.
type network struct {
	t        *testing.T
	outside  netns.NsHandle
	bridge   *netlink.Bridge
	machines map[int]*machine
	dropped  map[link]int // The number of active faults that drop packets on each link.
}

// machine is a network namespace with one interface.
type machine struct {
	ns    netns.NsHandle
	links *netlink.Handle
	port  netlink.Link // eth0 inside the namespace.
	moves int          // The number of address changes.
}

// link is the direction from one machine to another.
type link struct{ from, to int }

// testHost is the machine number of this process.
const testHost = 254

// address returns a machine's address after the given number of changes. Addresses are never reused.
func address(machine, moves int) net.IP {
	return net.IPv4(10, byte(moves>>8), byte(moves), byte(machine)).To4()
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	n := &network{t: t, bridge: &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "hub"}}, machines: map[int]*machine{}, dropped: map[link]int{}}
	var err error
	n.outside, err = netns.Get()
	n.must(err)
	lo, err := netlink.LinkByName("lo")
	n.must(err)
	n.must(netlink.LinkSetUp(lo))
	n.must(netlink.LinkAdd(n.bridge))
	n.must(netlink.AddrAdd(n.bridge, mask(address(testHost, 0))))
	n.must(netlink.LinkSetUp(n.bridge))
	return n
}

func (n *network) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func mask(ip net.IP) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: ip, Mask: net.CIDRMask(8, 32)}}
}

// address returns a machine's current address.
func (n *network) address(id int) net.IP {
	if id == testHost {
		return address(testHost, 0)
	}
	return address(id, n.machines[id].moves)
}

// add connects a new machine.
func (n *network) add(id int) {
	n.t.Helper()
	m := &machine{}
	n.machines[id] = m
	n.onThread(func() { // netns.New switches the thread's namespace.
		var err error
		m.ns, err = netns.New()
		n.must(err)
	})
	name := fmt.Sprintf("port%d", id)
	n.must(netlink.LinkAdd(&netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: name, MasterIndex: n.bridge.Index}, PeerName: "eth0", PeerNamespace: netlink.NsFd(m.ns),
	}))
	outer, err := netlink.LinkByName(name)
	n.must(err)
	n.must(netlink.LinkSetUp(outer))
	m.links, err = netlink.NewHandleAt(m.ns)
	n.must(err)
	lo, err := m.links.LinkByName("lo")
	n.must(err)
	n.must(m.links.LinkSetUp(lo))
	m.port, err = m.links.LinkByName("eth0")
	n.must(err)
	n.must(m.links.AddrAdd(m.port, mask(n.address(id))))
	n.must(m.links.LinkSetUp(m.port))
}

// move gives a machine a new address. Links that drop packets to it keep dropping them.
func (n *network) move(id int) {
	n.t.Helper()
	m := n.machines[id]
	n.must(m.links.AddrDel(m.port, mask(n.address(id))))
	m.moves++
	n.must(m.links.AddrAdd(m.port, mask(n.address(id))))
	for w := range n.dropped {
		if w.to == id {
			n.must(n.machines[w.from].links.NeighSet(n.route(w)))
		}
	}
}

// onThread calls f on a locked thread and then restores the thread's namespace. If f fails the test, the thread
// exits.
func (n *network) onThread(f func()) {
	n.t.Helper()
	runtime.LockOSThread()
	f()
	n.must(netns.Set(n.outside))
	runtime.UnlockOSThread()
}

// startOn starts processes on the given machines concurrently.
func (n *network) startOn(ids []int, start func(id int)) {
	n.t.Helper()
	var starting sync.WaitGroup
	for _, id := range ids {
		starting.Go(func() {
			n.onThread(func() {
				n.must(netns.Set(n.machines[id].ns))
				start(id)
			})
		})
	}
	starting.Wait()
	if n.t.Failed() { // A failure in start ended only its goroutine, not the test.
		n.t.FailNow()
	}
}

// unusedMAC is a hardware address that no machine has.
var unusedMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}

// drop makes the network drop all packets from one machine to another. The reverse direction still works.
func (n *network) drop(w link) {
	n.t.Helper()
	if n.dropped[w]++; n.dropped[w] == 1 {
		n.must(n.machines[w.from].links.NeighSet(n.route(w)))
	}
}

// restore undoes drop.
func (n *network) restore(w link) {
	n.t.Helper()
	if n.dropped[w]--; n.dropped[w] == 0 {
		delete(n.dropped, w)
		n.must(n.machines[w.from].links.NeighDel(n.route(w)))
	}
}

func (n *network) route(w link) *netlink.Neigh {
	return &netlink.Neigh{LinkIndex: n.machines[w.from].port.Attrs().Index, IP: n.address(w.to), HardwareAddr: unusedMAC, State: netlink.NUD_PERMANENT}
}
