package interbroker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/sasl"
)

// DialerOptions configure a Dialer.
type DialerOptions struct {
	Config *config.Broker
	// Dial opens a plain connection to HOST:PORT.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// NamesOf returns the host names that were resolved to an address.
	NamesOf func(address string) []string
	// Trust encrypts connections to PLAINTEXT listeners once the cluster is secured with its own key.
	Trust *clustertls.Manager
	// Mechanism returns the SASL mechanism for a listener, or nil.
	Mechanism func(listener string) sasl.Mechanism
	// TLS returns the current TLS settings of a local listener, or nil if it is not open.
	TLS func(listener string) *config.TLS
}

// Dialer connects to other nodes with the TLS and SASL settings of their listeners.
type Dialer struct {
	opts   DialerOptions
	quorum atomic.Pointer[quorum.Quorum] // Nil until the metadata log is open.
	mu     struct {
		sync.Mutex
		keystores map[string]*keystore.Reloader // Keyed by listener name.
	}
}

// NewDialer returns a Dialer. It can be used before the node has an id or any metadata.
func NewDialer(o DialerOptions) *Dialer {
	d := &Dialer{opts: o}
	d.mu.keystores = map[string]*keystore.Reloader{}
	return d
}

// PeerOptions returns the options for a pool of inter-broker connections with the given client id.
func (d *Dialer) PeerOptions(clientID string) peers.Options {
	return peers.Options{ClientID: clientID, Dial: d.dial, SASL: d.mechanismFor}
}

func (d *Dialer) dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := d.opts.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	l := d.listenerAt(address)
	if !l.Encrypted() {
		return d.opts.Trust.WrapClient(ctx, nc)
	}
	k, err := d.keystoreFor(l.Name)
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("listener %s: %w", l.Name, err)
	}
	return k.ClientHandshake(ctx, nc, address, d.opts.NamesOf(address)...)
}

// keystoreFor returns a listener's certificates under its current settings.
func (d *Dialer) keystoreFor(name string) (*keystore.Reloader, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	k, settings := d.mu.keystores[name], cmp.Or(d.opts.TLS(name), d.opts.Config.TLS(name))
	if k != nil {
		return k, k.SetIfChanged(settings)
	}
	k, err := keystore.OpenInterBroker(settings, func(error) {}) // Reload errors are ignored here, because the listener loads the same files and reports them.
	if err == nil {
		d.mu.keystores[name] = k
	}
	return k, err
}

// CloseRevoked closes the connections to nodes whose certificates are revoked. fileOf returns a listener's current ssl.crl.location.
func (d *Dialer) CloseRevoked(fileOf func(listener string) string) {
	d.mu.Lock()
	keystores := maps.Clone(d.mu.keystores)
	d.mu.Unlock()
	for name, k := range keystores {
		k.SetRevocationFile(fileOf(name))
		k.CloseRevoked()
	}
}

// mechanismFor returns the SASL mechanism for an address, or nil if its listener does not use SASL.
func (d *Dialer) mechanismFor(address string) sasl.Mechanism {
	return d.opts.Mechanism(d.listenerAt(address).Name)
}

// listenerAt returns the local listener that has the same name as the remote listener at address. An unknown address
// is assumed to be the controller listener, or else the inter-broker listener.
func (d *Dialer) listenerAt(address string) config.Listener {
	listeners, name := d.opts.Config.AllListeners(), d.listenerNameAt(address)
	if i := slices.IndexFunc(listeners, func(l config.Listener) bool { return l.Name == name }); i >= 0 {
		return listeners[i]
	}
	if remote := d.opts.Config.Cluster.Remote; remote != nil && (remote.Name == name || !d.opts.Config.Cluster.ControllerOnly) {
		return *remote
	}
	return d.opts.Config.QuorumListener()
}

// listenerNameAt returns the name of the listener at an address, or "". The voters' addresses are available before
// the metadata is loaded.
func (d *Dialer) listenerNameAt(address string) string {
	q := d.quorum.Load()
	if q == nil {
		return ""
	}
	matches := func(host string, port uint16) bool { return net.JoinHostPort(host, strconv.Itoa(int(port))) == address }
	for _, n := range q.Image().Nodes() {
		for _, e := range n.Endpoints {
			if matches(e.Host, e.Port) {
				return e.Listener
			}
		}
	}
	for _, v := range q.Voters() {
		for _, e := range v.Endpoints {
			if matches(e.Host, e.Port) {
				return e.Listener
			}
		}
	}
	return ""
}
