package lifecycle

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/discovery"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
)

// Discovery finds the addresses of other nodes from the configuration, DNS and gossip.
type Discovery struct {
	resolver  discovery.Resolver
	finder    *discovery.Finder
	gossip    *discovery.Gossip      // Nil without cluster.gossip.listen.
	clusterID atomic.Pointer[string] // Points to "" until the node has an identity.
}

// DiscoveryOptions configure a Discovery.
type DiscoveryOptions struct {
	Config *config.Broker
	// Resolver resolves the addresses of other nodes; nil means the system resolver.
	Resolver     discovery.Resolver
	LocalAddress *discovery.LocalAddress
	// Go starts a goroutine that the node waits for when it stops.
	Go  func(func())
	Log *slog.Logger
}

// StartDiscovery looks for other nodes until ctx ends.
func StartDiscovery(ctx context.Context, o DiscoveryOptions) (*Discovery, error) {
	d := &Discovery{resolver: o.Resolver}
	if d.resolver == nil {
		d.resolver = net.DefaultResolver
	}
	d.clusterID.Store(new(string))
	if err := d.startGossip(ctx, o); err != nil {
		return nil, err
	}
	d.finder = discovery.New(discovery.Options{Seeds: o.Config.Cluster.Join, Resolver: o.Resolver, Gossiped: d.gossipedAddresses})
	o.Go(func() { d.finder.Run(ctx) })
	return d, nil
}

func (d *Discovery) startGossip(ctx context.Context, o DiscoveryOptions) error {
	c := &o.Config.Cluster.Gossip
	if c.Listen == "" {
		return nil
	}
	incarnation, err := model.NewUUID(rand.Reader)
	if err != nil {
		return err
	}
	tags := discovery.Tags{Node: model.NoNode}
	if l := o.Config.QuorumListener(); l.Port != 0 {
		tags.Address = advertisedAddress(o.Config, o.LocalAddress, l)
	}
	d.gossip, err = discovery.NewGossip(discovery.GossipOptions{
		Listen: c.Listen, Advertise: c.Advertise, LocalAddress: o.LocalAddress, Keys: c.Keys, Name: incarnation.String(), Log: o.Log, Tags: tags,
		Peers: discovery.New(discovery.Options{Seeds: c.Join, Resolver: o.Resolver}),
	})
	if err != nil {
		return listener.ExplainListenError(err, "cluster.gossip.listen")
	}
	o.Go(func() { d.gossip.Run(ctx) })
	return nil
}

// SetClusterID restricts the addresses learned by gossip to those of one cluster.
func (d *Discovery) SetClusterID(id string) { d.clusterID.Store(&id) }

func (d *Discovery) gossipedAddresses() []string {
	if d.gossip == nil {
		return nil
	}
	return d.gossip.Addresses(*d.clusterID.Load())
}

// GossipedAddress returns the gossiped address of a node in this cluster, or "".
func (d *Discovery) GossipedAddress(id model.NodeID) string {
	if d.gossip == nil {
		return ""
	}
	return d.gossip.Address(*d.clusterID.Load(), id)
}

// NamesOf returns the host names of the seeds that resolved to an address.
func (d *Discovery) NamesOf(address string) []string { return d.finder.NamesOf(address) }

// GossipMembers returns the members of the gossip group, or nil if this node does not gossip.
func (d *Discovery) GossipMembers() []discovery.Member {
	if d.gossip == nil {
		return nil
	}
	return d.gossip.Members()
}
