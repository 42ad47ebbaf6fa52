package listener

import (
	"net/netip"
	"sync"

	"github.com/barnabas-log/barnabas/internal/quota/fairqueue"
)

// hosts has the flows of the connections that are known only by their address.
type hosts struct {
	connecting, authenticating *fairqueue.Flow // The parents of the hosts' flows.

	mu        sync.Mutex
	byAddress map[netip.Addr]*host
}

// host has the flows of one address: for connections that have had no response yet, and for the others.
type host struct {
	connections                int // Guarded by hosts.mu.
	connecting, authenticating fairqueue.Flow
}

func (h *hosts) init(connecting, authenticating *fairqueue.Flow) {
	h.connecting, h.authenticating, h.byAddress = connecting, authenticating, map[netip.Addr]*host{}
}

// add returns the host of a new connection.
func (h *hosts) add(from netip.Addr) *host {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.byAddress[from]
	if x == nil {
		x = new(host)
		x.connecting.Init(h.connecting, 1)
		x.authenticating.Init(h.authenticating, 1)
		h.byAddress[from] = x
	}
	x.connections++
	return x
}

func (h *hosts) connectionsOf(x *host) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return x.connections
}

// remove undoes add.
func (h *hosts) remove(from netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byAddress[from].connections--; h.byAddress[from].connections == 0 {
		delete(h.byAddress, from)
	}
}
