package discovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// gossipLabel separates this gossip from that of other programs on the same network.
	gossipLabel = "barnabas"
	// leaveTimeout is the timeout for announcing that this node leaves.
	leaveTimeout = 200 * time.Millisecond
	// maxMembers limits the remembered members. It exceeds the size of any one cluster.
	maxMembers = 200
	// rejoinInterval is how often a node contacts configured peers that are not gossip members. searchInterval is used
	// instead while the node knows no members.
	rejoinInterval, searchInterval = 5 * time.Second, 300 * time.Millisecond
)

// Tags are the metadata that a node gossips, at most memberlist.MetaMaxSize bytes.
type Tags struct {
	Address string       `json:"a"`           // HOST:PORT at which other nodes reach it.
	Node    model.NodeID `json:"n"`           // model.NoNode until the node has an id.
	Cluster string       `json:"c,omitempty"` // Empty until the node belongs to a cluster.
}

// GossipOptions configure gossip.
type GossipOptions struct {
	Listen string // HOST:PORT, for both UDP and TCP.
	// Advertise is the HOST:PORT at which other nodes reach Listen. It defaults to Listen or, if Listen is a wildcard
	// address, to an address from LocalAddress.
	Advertise    string
	LocalAddress *LocalAddress
	// Keys are AES keys of 16, 24 or 32 bytes. The first key is used to encrypt, and any of them can decrypt. Nil
	// disables encryption.
	Keys  [][]byte
	Peers *Finder
	Name  string // Unique to this process, and never reused.
	Tags  Tags
	Log   *slog.Logger
	// Transport replaces the network; nil means real sockets.
	Transport memberlist.Transport
}

// Gossip learns the addresses of all nodes from any one of them, and announces this node's address. The addresses
// are only hints: a node still has to identify itself when it is contacted.
type Gossip struct {
	opts             GossipOptions
	list             *memberlist.Memberlist
	tags             atomic.Pointer[[]byte] // This node's encoded tags.
	advertised       string                 // This node's gossip address.
	members          memberSet
	warnedOfClusters atomic.Bool // The warning about multiple clusters has been logged.
}

// NewGossip starts gossiping.
func NewGossip(o GossipOptions) (*Gossip, error) {
	g := &Gossip{opts: o}
	g.members.self = o.Name
	g.members.byName = map[string]member{}
	g.members.all.Store(new([]member))
	if err := g.setTags(o.Tags); err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.Transport = o.Name, gossipLabel, o.Transport
	err := o.setAddresses(c)
	if err == nil && len(o.Keys) > 0 {
		c.Keyring, err = memberlist.NewKeyring(o.Keys, o.Keys[0])
	}
	if err != nil {
		return nil, fmt.Errorf("gossip on %s: %w", o.Listen, err)
	}
	c.Delegate, c.Alive, c.Events = tagDelegate{g}, &g.members, &g.members
	c.Logger = slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug)
	if g.list, err = memberlist.Create(c); err != nil {
		return nil, fmt.Errorf("gossip on %s: %w", o.Listen, err)
	}
	g.advertised = g.list.LocalNode().Address()
	return g, nil
}

// setAddresses sets the IP addresses and ports that memberlist needs. Otherwise memberlist would bind to all
// interfaces when given a host name, and would advertise only a private IPv4 address.
func (o *GossipOptions) setAddresses(c *memberlist.Config) error {
	bind, err := net.ResolveTCPAddr("tcp", o.Listen)
	if err != nil {
		return err
	}
	advertise := *bind
	c.BindAddr, c.BindPort = bind.IP.String(), bind.Port
	if len(bind.IP) == 0 || bind.IP.IsUnspecified() {
		c.BindAddr = "0.0.0.0" // In Go, this wildcard also listens on IPv6.
		advertise.IP = nil
	}
	switch {
	case o.Advertise != "":
		given, err := net.ResolveTCPAddr("tcp", o.Advertise)
		if err != nil {
			return fmt.Errorf("cluster.gossip.advertise: %w", err)
		}
		advertise = *given
	case advertise.IP == nil:
		if advertise.IP, err = o.LocalAddress.PreferPrivate(); err != nil {
			return fmt.Errorf("%w: set cluster.gossip.advertise, or listen on one address", err)
		}
	}
	c.AdvertiseAddr, c.AdvertisePort = advertise.IP.String(), advertise.Port
	return nil
}

func (g *Gossip) setTags(t Tags) error {
	b, err := json.Marshal(t)
	if err == nil && len(b) > memberlist.MetaMaxSize {
		err = fmt.Errorf("gossip: the address %s is too long", t.Address)
	}
	if err == nil {
		g.tags.Store(&b)
	}
	return err
}

// Announce announces this node's new tags.
func (g *Gossip) Announce(t Tags) error {
	if err := g.setTags(t); err != nil {
		return err
	}
	_ = g.list.UpdateNode(time.Second) // Nodes that miss the update get it in the next exchange.
	return nil
}

// Run looks for gossip peers until ctx ends, and then leaves the group.
func (g *Gossip) Run(ctx context.Context) {
	for ctx.Err() == nil {
		g.join(ctx)
		wait := rejoinInterval
		if len(*g.members.all.Load()) == 0 {
			wait = searchInterval
		}
		backoff.Sleep(ctx, wait)
	}
	_ = g.list.Leave(leaveTimeout) // Nodes that miss the leave message detect the departure themselves.
	_ = g.list.Shutdown()
}

// join contacts the configured peers that are not members. They may be new, or behind a network partition that has
// healed.
func (g *Gossip) join(ctx context.Context) {
	peers, lookupErr := g.opts.Peers.Lookup(ctx)
	for _, m := range *g.members.all.Load() {
		peers = slices.DeleteFunc(peers, func(p string) bool { return p == m.gossipAddress })
	}
	if len(peers) > 0 {
		_, err := g.list.Join(peers)
		lookupErr = errors.Join(lookupErr, err)
	}
	if lookupErr != nil {
		g.opts.Log.Debug("cannot reach all gossip peers", "err", lookupErr)
	}
}

// Addresses returns the addresses of the other nodes in a cluster. If cluster is "", it returns the addresses of all
// nodes, or nil if several clusters are visible, because the intended one is then unknown.
func (g *Gossip) Addresses(cluster string) (all []string) {
	var clusters []string
	for _, t := range *g.members.all.Load() {
		if t.Address == "" {
			continue
		}
		if t.Cluster != "" && !slices.Contains(clusters, t.Cluster) {
			clusters = append(clusters, t.Cluster)
		}
		if cluster == "" || t.Cluster == cluster {
			all = append(all, t.Address)
		}
	}
	if cluster == "" && len(clusters) > 1 {
		if !g.warnedOfClusters.Swap(true) {
			g.opts.Log.Warn("nodes of different clusters are gossiping with each other: give each cluster its own cluster.gossip.key", "clusters", clusters)
		}
		return nil
	}
	slices.Sort(all)
	return all
}

// Address returns the current address of a node in a cluster, or "" if unknown.
func (g *Gossip) Address(cluster string, id model.NodeID) string {
	for _, t := range *g.members.all.Load() {
		if t.Cluster == cluster && t.Node == id {
			return t.Address
		}
	}
	return ""
}

// Member describes a live member of the gossip group.
type Member struct {
	GossipAddress string       `json:"gossipAddress"`
	Address       string       `json:"address"` // The address of the member's inter-broker listener.
	Node          model.NodeID `json:"node"`    // -1 until the member has an id.
	Cluster       string       `json:"cluster"` // Empty until the member belongs to a cluster.
	Self          bool         `json:"self"`
}

// Members returns the live members, including this node, sorted by gossip address.
func (g *Gossip) Members() []Member {
	var own Tags
	_ = json.Unmarshal(*g.tags.Load(), &own) // Cannot fail, because setTags encoded the tags.
	all := []Member{{g.advertised, own.Address, own.Node, own.Cluster, true}}
	for _, m := range *g.members.all.Load() {
		all = append(all, Member{m.gossipAddress, m.Address, m.Node, m.Cluster, false})
	}
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(a.GossipAddress, b.GossipAddress) })
	return all
}

// tagDelegate is a memberlist.Delegate that supplies only this node's tags.
type tagDelegate struct{ g *Gossip }

// NodeMeta implements memberlist.Delegate.
func (t tagDelegate) NodeMeta(int) []byte { return *t.g.tags.Load() }

// NotifyMsg implements memberlist.Delegate.
func (tagDelegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (tagDelegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (tagDelegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (tagDelegate) MergeRemoteState([]byte, bool) {}

// memberSet holds the live members by name. Memberlist updates it under its own lock. It is capped at maxMembers so
// that unauthenticated peers cannot exhaust memory.
type memberSet struct {
	self   string
	byName map[string]member
	all    atomic.Pointer[[]member]
}

// member is another node's tags and gossip address.
type member struct {
	Tags
	gossipAddress string
}

var errTooManyMembers = errors.New("gossip: too many members")

// NotifyAlive implements memberlist.AliveDelegate.
func (o *memberSet) NotifyAlive(n *memberlist.Node) error {
	if _, known := o.byName[n.Name]; !known && len(o.byName) >= maxMembers {
		return errTooManyMembers
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (o *memberSet) NotifyJoin(n *memberlist.Node) { o.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (o *memberSet) NotifyUpdate(n *memberlist.Node) {
	if n.Name == o.self {
		return
	}
	m := member{gossipAddress: n.Address()}
	if json.Unmarshal(n.Meta, &m.Tags) != nil {
		m.Tags = Tags{} // The member exists, but its tags are unusable.
	}
	o.byName[n.Name] = m
	o.publish()
}

// NotifyLeave implements memberlist.EventDelegate.
func (o *memberSet) NotifyLeave(n *memberlist.Node) {
	delete(o.byName, n.Name)
	o.publish()
}

func (o *memberSet) publish() {
	all := slices.Collect(maps.Values(o.byName))
	o.all.Store(&all)
}
