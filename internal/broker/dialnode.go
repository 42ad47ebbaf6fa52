package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/sasl"
)

// caller connects to other nodes with the TLS and SASL settings of their listeners.
type caller struct {
	b  *Broker
	mu struct {
		sync.Mutex
		keepers map[string]*keystore.Keeper // By listener.
	}
}

// calling returns the options for inter-broker connections with the given client id.
func (b *Broker) calling(as string) peers.Options {
	c := &caller{b: b}
	c.mu.keepers = map[string]*keystore.Keeper{}
	return peers.Options{ClientID: as, Dial: c.dial, Login: c.login}
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (c *caller) dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := c.b.opts.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	door := c.doorAt(address)
	if !door.Encrypted() {
		return c.b.trust.Call(ctx, nc)
	}
	k, err := c.keeper(door.Name)
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("listener %s: %w", door.Name, err)
	}
	return k.Call(ctx, nc, address)
}

// keeper returns a listener's certificates under its current settings.
func (c *caller) keeper(name string) (*keystore.Keeper, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k, settings := c.mu.keepers[name], cmp.Or(c.b.doors.secrets(name), c.b.config.TLS(name))
	if k != nil {
		return k, k.Follow(settings)
	}
	k, err := keystore.OpenToCall(settings, func(error) {}) // The listener reports errors for the same files.
	if err == nil {
		c.mu.keepers[name] = k
	}
	return k, err
}

// login returns the SASL mechanism for an address, or nil if its listener does not use SASL.
func (c *caller) login(address string) sasl.Mechanism {
	return c.b.logins.proofs[c.doorAt(address).Name]
}

// doorAt returns the local listener with the same name as the one at an address. An unknown address is assumed to
// be the controller listener or else the inter-broker listener.
func (c *caller) doorAt(address string) config.Listener {
	doors, name := c.b.config.Doors(), c.nameAt(address)
	if i := slices.IndexFunc(doors, func(l config.Listener) bool { return l.Name == name }); i >= 0 {
		return doors[i]
	}
	if remote := c.b.config.Cluster.Remote; remote != nil && (remote.Name == name || !c.b.config.Cluster.ControllerOnly) {
		return *remote
	}
	return c.b.config.NodeDoor()
}

// nameAt is the name of the listener at an address, or "". Voters are known before the metadata are.
func (c *caller) nameAt(address string) string {
	if c.b.quorum == nil {
		return ""
	}
	isThere := func(host string, port uint16) bool { return net.JoinHostPort(host, strconv.Itoa(int(port))) == address }
	for _, n := range c.b.quorum.Image().Nodes() {
		for _, e := range n.Endpoints {
			if isThere(e.Host, e.Port) {
				return e.Listener
			}
		}
	}
	for _, v := range c.b.quorum.Voters() {
		for _, e := range v.Endpoints {
			if isThere(e.Host, e.Port) {
				return e.Listener
			}
		}
	}
	return ""
}
