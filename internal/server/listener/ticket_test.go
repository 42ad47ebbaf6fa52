package listener

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota"
)

func withTrials(t *testing.T, servesNodes bool, change func(*Limits), f func(t *testing.T, w *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := NoLimits()
		change(&l)
		g := NewGate(defaultWindow, l)
		inBubble(t, Options{Gate: g, ServesNodes: func() bool { return servesNodes }}, f)
		if g.mu.total != 0 || g.mu.memory != 0 || len(g.mu.byAddress)+len(g.mu.peers) != 0 {
			t.Errorf("the gate still counts %d connections, from %v and %v", g.mu.total, g.mu.byAddress, g.mu.peers)
		}
	})
}

// introduce connects and names the client. It reports whether the server responds at once.
func (w *fixture) introduce(ip, name string) (c *client, isServed bool) {
	c = w.dialFrom(ip)
	go c.Write(request(opIdentify, 1, []byte(name)...))
	return c, len(c.responseIDs()) == 1
}

func TestNodesPassEachLimitAndClientsDoNot(t *testing.T) {
	for name, limit := range map[string]func(*Limits){
		"count":          func(l *Limits) { l.Connections = 5 },
		"listener count": func(l *Limits) { l.Listeners = map[string]ListenerLimits{"": {Connections: 5, Rate: Unlimited}} },
		"rate":           func(l *Limits) { l.Rate = 1 },
		"address count":  func(l *Limits) { l.PerAddress = 1 },
		"address rate":   func(l *Limits) { l.Addresses = quota.Addresses(map[quota.Part]float64{quota.Default(): 1}) },
	} {
		withTrials(t, true, limit, func(t *testing.T, w *fixture) {
			for i := range maxTickets + 20 {
				if _, isServed := w.introduce("10.0.0.1", "client"); isServed && i >= 10 {
					t.Fatalf("%s: client %d is served", name, i)
				}
			}
			if n := w.server.mu.tickets.Len(); n > maxTickets {
				t.Errorf("%s: %d connections wait", name, n)
			}
			var nodes []*client
			for range 30 {
				c, _ := w.introduce("10.0.0.2", nodeName)
				nodes = append(nodes, c)
			}
			w.server.Shed(Unlimited)
			for i, c := range nodes {
				if len(c.responseIDs()) != 1 || c.closed() {
					t.Fatalf("%s: connection %d of a node is not served", name, i)
				}
			}
		})
	}
}

func TestClientOnTrialGetsTheNextSlot(t *testing.T) {
	withTrials(t, true, func(l *Limits) { l.Connections = 1 }, func(t *testing.T, w *fixture) {
		first, _ := w.introduce("10.0.0.1", "client")
		second, isServed := w.introduce("10.0.0.1", "client")
		time.Sleep(2 * trialTimeout)
		if first.Close(); isServed || len(second.responseIDs()) != 1 {
			t.Errorf("served at first: %v; responses now: %v", isServed, second.responseIDs())
		}
	})
}

func TestWhichAddressesGetATrial(t *testing.T) {
	f := func(ip string, servesNodes bool, limit func(*Limits), want bool) {
		t.Helper()
		withTrials(t, servesNodes, limit, func(t *testing.T, w *fixture) {
			if _, got := w.introduce(ip, nodeName); got != want {
				t.Errorf("%s is served: %v", ip, got)
			}
		})
	}
	full, allowList := func(l *Limits) { l.Connections = 0 }, func(l *Limits) { l.PerAddress = 0 }
	f("10.0.0.1", false, full, false)
	f("127.0.0.1", false, full, true)
	f("10.0.0.1", true, allowList, false)
	f("127.0.0.1", true, allowList, true)
	f("127.0.0.1", true, func(l *Limits) { l.Overrides = map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 0} }, false)
}

func TestSilentTrialEnds(t *testing.T) {
	withTrials(t, true, func(l *Limits) { l.PerAddress = 0 }, func(t *testing.T, w *fixture) {
		c := w.dialFrom("127.0.0.1")
		if time.Sleep(2 * trialTimeout); !c.closed() || w.server.Stats().Rejected.Load() != 1 {
			t.Error("the connection was not rejected")
		}
	})
}
