//go:build integration

package kubernetes

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// podNetwork is a bridge in the test's network namespace. The bridge has the addresses of all machines.
type podNetwork struct {
	bridge *netlink.Bridge
	pods   atomic.Int32
}

// machineAddress is the address of a Kubernetes node, and also its name.
func machineAddress(machine int) string { return fmt.Sprintf("10.1.0.%d", machine+1) }

func subnetAddress(ip string) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(ip), Mask: net.CIDRMask(16, 32)}}
}

func newPodNetwork(t *testing.T) *podNetwork {
	t.Helper()
	// Without a fixed hardware address, a bridge takes that of a port, and changes it as pods come and go.
	n := &podNetwork{bridge: &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "pods", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}}}
	must(t, netlink.LinkAdd(n.bridge))
	for i := range machines {
		must(t, netlink.AddrAdd(n.bridge, subnetAddress(machineAddress(i))))
	}
	must(t, linkUp("pods"))
	return n
}

func linkUp(name string, addresses ...string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	for _, ip := range addresses {
		err = errors.Join(err, netlink.AddrAdd(link, subnetAddress(ip)))
	}
	return errors.Join(err, netlink.LinkSetUp(link))
}

// addPod creates a network namespace with an address that no pod had before. Closing the handle removes it.
func (n *podNetwork) addPod() (ns *node.Namespace, ip string, err error) {
	number := n.pods.Add(1)
	name, ip := fmt.Sprintf("pod%d", number), fmt.Sprintf("10.1.1.%d", number)
	if ns, err = node.NewNamespace(); err != nil {
		return ns, "", err
	}
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name, MasterIndex: n.bridge.Index}, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns.FD())}
	return ns, ip, errors.Join(netlink.LinkAdd(veth), linkUp(name), ns.Do(func() error { return linkUp("eth0", ip) }))
}
