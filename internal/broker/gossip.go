package broker

import (
	"context"
	"crypto/rand"

	"github.com/barnabas-log/barnabas/internal/membership/discovery"
	"github.com/barnabas-log/barnabas/model"
)

// startGossip starts exchanging addresses with other nodes.
func (b *Broker) startGossip(ctx context.Context) error {
	c := &b.config.Cluster.Gossip
	if c.Listen == "" {
		return nil
	}
	life, err := model.NewUUID(rand.Reader)
	if err != nil {
		return err
	}
	tags := discovery.Tags{Node: model.NoNode}
	if door := b.config.NodeDoor(); door.Port != 0 {
		tags.Address = b.placeOf(door)
	}
	b.gossip, err = discovery.NewGossip(discovery.GossipOptions{
		Listen: c.Listen, Key: c.Key, Name: life.String(), Log: b.log("broker"),
		Peers: discovery.New(discovery.Options{Places: c.Join, Resolver: b.opts.Resolver}),
		Tags:  tags,
	})
	if err != nil {
		return explainListen(err, "cluster.gossip.listen")
	}
	b.running.Go(func() { b.gossip.Run(ctx) })
	return nil
}

// tellGossip announces this node's cluster, id and address.
func (b *Broker) tellGossip() error {
	if b.gossip == nil {
		return nil
	}
	return b.gossip.Tell(discovery.Tags{Address: b.status().Address, Node: b.self(), Cluster: b.ClusterID()})
}

// heard returns the addresses of other nodes learned by gossip.
func (b *Broker) heard() []string {
	switch {
	case b.gossip == nil:
		return nil
	case b.metadata == nil:
		return b.gossip.Addresses("")
	}
	return b.gossip.Addresses(b.ClusterID())
}

// moved returns the gossiped address of a node in this cluster, or "".
func (b *Broker) moved(id model.NodeID) string {
	if b.gossip == nil {
		return ""
	}
	return b.gossip.Address(b.ClusterID(), id)
}
