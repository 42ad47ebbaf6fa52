package simulation

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
)

// restartAtNewAddress restarts the last of three nodes, which have host names and a topic. Its name leads nowhere until
// f calls updateDNS. f gets the node's registration, as another node sees it.
func restartAtNewAddress(t *testing.T, replicas int16, f func(t *testing.T, c *Cluster, registration func() *metadata.Broker, updateDNS func())) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		var isStale atomic.Bool
		c.net.names = map[string]string{}
		dns := &fakeDNS{hosts: map[string][]string{}}
		for i := range 3 {
			host := fmt.Sprint("pod-", i)
			advertised := fmt.Sprintf("advertised.listeners=CLIENTS://10.0.0.%d:9092,NODES://%s:9093", i+1, host)
			n := c.prepare(t, append(threeNodeBootstrap(), c.nodeListener("PLAINTEXT", "inter.broker.listener.name=NODES", advertised, fmt.Sprint("node.id=", i))...))
			c.net.names[host], dns.hosts[host], n.resolver = n.name, []string{n.name}, dns
			n.wrapDial = func(dial dialFunc) dialFunc {
				return func(ctx context.Context, address string) (net.Conn, error) {
					if lookUp(ctx, 0); isStale.Load() && strings.HasPrefix(address, "pod-2:") {
						select {
						case <-ctx.Done():
						case <-time.After(3 * time.Second):
						}
						return nil, syscall.EHOSTUNREACH
					}
					return dial(ctx, address)
				}
			}
		}
		must(t, c.startTogether())
		c.createTopic(t, "orders", 3, replicas)
		time.Sleep(5 * time.Second)
		must(t, c.nodes[2].stop())
		time.Sleep(5 * time.Second)
		isStale.Store(true)
		c.nodes[2].start(1)
		f(t, c, func() *metadata.Broker { return c.nodes[0].current.broker.Image().Broker(2) }, func() { isStale.Store(false) })
	})
}

func TestNodeStaysFencedUntilItsAddressIsKnown(t *testing.T) {
	restartAtNewAddress(t, 3, func(t *testing.T, c *Cluster, registration func() *metadata.Broker, updateDNS func()) {
		if time.Sleep(30 * time.Second); !registration().Fenced {
			t.Error("the node is unfenced, although no other reaches it")
		}
		updateDNS()
		time.Sleep(10 * time.Second)
		must(t, c.nodes[2].await())
		c.nodes[2].expectProbe(t, "in sync")
		if registration().IsDemoted() {
			t.Errorf("the node is demoted: %+v", registration().Demotion)
		}
	})
}

func TestNodeDoesNotStayFencedForASilentBroker(t *testing.T) {
	restartAtNewAddress(t, 3, func(t *testing.T, c *Cluster, _ func() *metadata.Broker, updateDNS func()) {
		controller, silent := c.nodes[0], c.nodes[1]
		if controller.current.broker.QuorumStatus().Leader == 1 {
			controller, silent = silent, controller
		}
		time.Sleep(time.Second)
		setLinks := func(set func(link)) {
			for _, n := range []*node{controller, c.nodes[2]} {
				set(link{n.name, silent.name})
				set(link{silent.name, n.name})
			}
		}
		setLinks(c.net.cut)
		updateDNS()
		if time.Sleep(5 * time.Second); controller.current.broker.Image().Broker(2).Fenced {
			t.Error("the node waits for the session of the silent broker to expire")
		}
		setLinks(c.net.heal)
		must(t, c.nodes[2].await())
	})
}

func TestNeededNodeServesBeforeItsAddressIsKnown(t *testing.T) {
	restartAtNewAddress(t, 1, func(t *testing.T, c *Cluster, registration func() *metadata.Broker, updateDNS func()) {
		if time.Sleep(30 * time.Second); registration().Fenced || registration().IsDemoted() {
			t.Errorf("a partition's only replica is fenced or demoted: %+v", registration())
		}
		must(t, c.nodes[2].await())
		c.nodes[2].expectProbe(t, "cannot connect to this node: [0 1]")
		updateDNS()
		time.Sleep(10 * time.Second)
		c.nodes[2].expectProbe(t, "in sync")
	})
}

func TestNodeThatStaysUnreachableIsDemoted(t *testing.T) {
	restartAtNewAddress(t, 3, func(t *testing.T, c *Cluster, registration func() *metadata.Broker, _ func()) {
		if time.Sleep(2*nodehealth.AddressDelay + 15*time.Second); registration().Fenced || registration().Demotion.Cause != metadata.Unreachable {
			t.Errorf("the node is fenced, or not demoted: %+v", registration())
		}
		must(t, c.nodes[2].await())
		c.nodes[2].expectProbe(t, "cannot connect to this node")
	})
}
