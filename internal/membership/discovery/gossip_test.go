package discovery_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/barnabas-log/barnabas/internal/membership/discovery"
	"github.com/barnabas-log/barnabas/model"
)

// fakeNetwork carries gossip. Node n is at 127.0.0.1:n.
type fakeNetwork struct {
	sync.Mutex
	transports map[string]*fakeTransport
}

// fakeTransport is one node's end of a fakeNetwork. As with UDP, packets are lost if its queue is full.
type fakeTransport struct {
	network *fakeNetwork
	port    int
	packets chan *memberlist.Packet
	streams chan net.Conn
}

func (a *fakeNetwork) newTransport() *fakeTransport {
	a.Lock()
	defer a.Unlock()
	e := &fakeTransport{a, len(a.transports) + 1, make(chan *memberlist.Packet, 100), make(chan net.Conn)}
	a.transports[fmt.Sprint("127.0.0.1:", e.port)] = e
	return e
}

func (a *fakeNetwork) transportAt(address string) *fakeTransport {
	a.Lock()
	defer a.Unlock()
	return a.transports[address]
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (e *fakeTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if ip != "127.0.0.1" {
		return net.ParseIP(ip), port, nil
	}
	return net.IPv4(127, 0, 0, 1), e.port, nil
}

// WriteTo implements memberlist.Transport.
func (e *fakeTransport) WriteTo(b []byte, address string) (time.Time, error) {
	now := time.Now()
	if to := e.network.transportAt(address); to != nil {
		select {
		case to.packets <- &memberlist.Packet{Buf: bytes.Clone(b), From: &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: e.port}, Timestamp: now}:
		default:
		}
	}
	return now, nil
}

// PacketCh implements memberlist.Transport.
func (e *fakeTransport) PacketCh() <-chan *memberlist.Packet { return e.packets }

// DialTimeout implements memberlist.Transport.
func (e *fakeTransport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	to := e.network.transportAt(address)
	if to == nil {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	select {
	case to.streams <- far:
		return near, nil
	case <-time.After(timeout):
		return nil, os.ErrDeadlineExceeded
	}
}

// StreamCh implements memberlist.Transport.
func (e *fakeTransport) StreamCh() <-chan net.Conn { return e.streams }

// Shutdown implements memberlist.Transport.
func (e *fakeTransport) Shutdown() error {
	e.network.Lock()
	defer e.network.Unlock()
	e.network.transports[fmt.Sprint("127.0.0.1:", e.port)] = nil
	return nil
}

// startGossip starts a node that knows the gossip address of the first node.
func startGossip(t *testing.T, a *fakeNetwork, name string, tags discovery.Tags, keys ...[]byte) (*discovery.Gossip, func()) {
	t.Helper()
	g, err := discovery.NewGossip(discovery.GossipOptions{
		Listen: "127.0.0.1:1", Keys: keys, Name: name, Tags: tags, Log: slog.New(slog.DiscardHandler), Transport: a.newTransport(),
		Peers: discovery.New(discovery.Options{Seeds: []string{"127.0.0.1:1"}}),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { g.Run(ctx) })
	return g, func() {
		cancel()
		running.Wait()
	}
}

// Nodes learn each other's current addresses, and exchange nothing with a node that has another key.
func TestGossipSpreadsAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, key := &fakeNetwork{transports: map[string]*fakeTransport{}}, make([]byte, 32)
		at := func(address string, id model.NodeID, cluster string) discovery.Tags {
			return discovery.Tags{Address: address, Node: id, Cluster: cluster}
		}
		one, stop1 := startGossip(t, network, "a", at("10.0.0.1:9092", 1, "x"), key)
		two, stop2 := startGossip(t, network, "b", at("10.0.0.2:9092", 2, "x"), key)
		three, stop3 := startGossip(t, network, "c", at("10.0.0.3:9092", model.NoNode, ""), key)
		wrongKey, stop4 := startGossip(t, network, "d", at("10.0.0.4:9092", 4, "x"), []byte("0123456789abcdef"))
		awaitAddresses := func(g *discovery.Gossip, cluster string, want ...string) {
			t.Helper()
			for range 60 {
				if slices.Equal(g.Addresses(cluster), want) {
					return
				}
				time.Sleep(time.Second)
			}
			t.Errorf("%s: sees %q, want %q", cluster, g.Addresses(cluster), want)
		}
		awaitAddresses(one, "x", "10.0.0.2:9092")
		awaitAddresses(two, "x", "10.0.0.1:9092")
		awaitAddresses(three, "", "10.0.0.1:9092", "10.0.0.2:9092")
		if got := wrongKey.Addresses("x"); len(got) > 0 {
			t.Errorf("a node with another key sees %q", got)
		}
		if err := three.Announce(at("10.0.0.3:9092", 3, "y")); err != nil {
			t.Error(err)
		}
		stop2()
		moved, stop5 := startGossip(t, network, "e", at("10.0.0.9:9092", 2, "x"), key)
		awaitAddresses(moved, "") // The node sees two clusters, so it returns no address.
		awaitAddresses(one, "x", "10.0.0.9:9092")
		if got := one.Address("x", 2) + one.Address("x", 3); got != "10.0.0.9:9092" {
			t.Errorf("node 2 is at %q", got)
		}
		stop1()
		stop3()
		stop4()
		stop5()
		time.Sleep(time.Minute) // Let memberlist's last probes time out.
	})
}

// Tags that do not fit into a gossip packet are rejected.
func TestOversizedTagsAreRejected(t *testing.T) {
	_, err := discovery.NewGossip(discovery.GossipOptions{Listen: "127.0.0.1:1", Tags: discovery.Tags{Address: fmt.Sprintf("%500d:1", 1)}})
	if err == nil {
		t.Error("an address of 500 bytes was accepted")
	}
}

// In each step of a key rotation, nodes that have restarted with the new keys gossip with those that have not.
func TestGossipKeyRotation(t *testing.T) {
	old, next := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	steps := [][][]byte{{old}, {old, next}, {next, old}, {next}}
	for i := range steps[1:] {
		synctest.Test(t, func(t *testing.T) {
			network := &fakeNetwork{transports: map[string]*fakeTransport{}}
			before, stopBefore := startGossip(t, network, "a", discovery.Tags{Address: "10.0.0.1:9092", Node: 1, Cluster: "x"}, steps[i]...)
			after, stopAfter := startGossip(t, network, "b", discovery.Tags{Address: "10.0.0.2:9092", Node: 2, Cluster: "x"}, steps[i+1]...)
			time.Sleep(30 * time.Second)
			want := []discovery.Member{
				{GossipAddress: "127.0.0.1:1", Address: "10.0.0.1:9092", Node: 1, Cluster: "x", Self: true},
				{GossipAddress: "127.0.0.1:2", Address: "10.0.0.2:9092", Node: 2, Cluster: "x"},
			}
			if got := before.Members(); !slices.Equal(got, want) || len(after.Members()) != 2 {
				t.Errorf("step %d: members %+v and %+v", i+1, got, after.Members())
			}
			stopBefore()
			stopAfter()
			time.Sleep(time.Minute)
		})
	}
}

// A node that listens on all interfaces advertises the configured address. Without one it advertises a private
// address, or else any address.
func TestGossipAdvertisedAddress(t *testing.T) {
	f := func(listen, advertise, want string, interfaces ...string) {
		synctest.Test(t, func(t *testing.T) {
			local := &discovery.LocalAddress{Interfaces: func() (all []net.Addr, err error) {
				for _, ip := range append(interfaces, "127.0.0.1", "fe80::1") {
					all = append(all, &net.IPNet{IP: net.ParseIP(ip)})
				}
				return all, nil
			}}
			g, err := discovery.NewGossip(discovery.GossipOptions{
				Listen: listen, Advertise: advertise, LocalAddress: local, Name: "a", Peers: discovery.New(discovery.Options{}),
				Log: slog.New(slog.DiscardHandler), Transport: (&fakeNetwork{transports: map[string]*fakeTransport{}}).newTransport(),
			})
			got := fmt.Sprint(err)
			if err == nil {
				got = g.Members()[0].GossipAddress
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				g.Run(ctx)
				time.Sleep(time.Minute)
			}
			if !strings.Contains(got, want) {
				t.Errorf("%s, %q, %q: %s, want %s", listen, advertise, interfaces, got, want)
			}
		})
	}
	f("0.0.0.0:7946", "", "10.0.0.1:7946", "203.0.113.1", "10.0.0.1")
	f(":7946", "", "203.0.113.1:7946", "203.0.113.1")
	f("[::]:7946", "", "[2001:db8::1]:7946", "2001:db8::1")
	f("0.0.0.0:7946", "203.0.113.9:17946", "203.0.113.9:17946", "10.0.0.1")
	f("0.0.0.0:7946", "", "set cluster.gossip.advertise")
}
