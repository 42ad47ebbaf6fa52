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
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/barnabas-log/barnabas/model"
)

const (
	// gossipLabel keeps apart what other programs gossip on the same network.
	gossipLabel = "barnabas"
	// farewell is how long it may take to tell others that this node leaves.
	farewell = 200 * time.Millisecond
	// maxMembers is more than a cluster has: others are not remembered.
	maxMembers = 200
	// rejoin is how often a node asks for those of its peers that it does not hear, and
	// search the same while it hears nobody.
	rejoin, search = 5 * time.Second, 300 * time.Millisecond
)

// Tags are what a node tells others by gossip: memberlist.MetaMaxSize bytes at most.
type Tags struct {
	Address string       `json:"a"`           // HOST:PORT by which nodes reach it.
	Node    model.NodeID `json:"n"`           // model.NoNode while it has no id.
	Cluster string       `json:"c,omitempty"` // "" while it belongs to none.
}

// GossipOptions say how to gossip.
type GossipOptions struct {
	Listen string // HOST:PORT, by UDP and TCP.
	Key    []byte // Of 16, 24 or 32 bytes, to encrypt by AES; nil is not at all.
	Peers  *Finder
	Name   string // Of this process, and of no other ever.
	Tags   Tags
	Log    *slog.Logger
	// Transport takes the place of sockets; nil is sockets.
	Transport memberlist.Transport
}

// Gossip hears where other nodes are from any one of them, and tells where this one is.
// What it hears is a hint: whoever is reached there says who it is.
type Gossip struct {
	opts    GossipOptions
	list    *memberlist.Memberlist
	tags    atomic.Pointer[[]byte] // Of this node.
	others  others
	unclear atomic.Bool // It was said that there are several clusters.
}

// NewGossip begins to gossip.
func NewGossip(o GossipOptions) (*Gossip, error) {
	g := &Gossip{opts: o}
	g.others.self = o.Name
	g.others.by = map[string]member{}
	g.others.all.Store(new([]member))
	if err := g.keep(o.Tags); err != nil {
		return nil, err
	}
	host, text, err := net.SplitHostPort(o.Listen)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.SecretKey, c.Transport = o.Name, gossipLabel, o.Key, o.Transport
	c.BindAddr, c.BindPort, c.AdvertisePort = host, int(port), int(port)
	if o.Transport == nil { // Memberlist takes a name for all addresses.
		at, err := net.ResolveIPAddr("ip", host)
		if err != nil {
			return nil, fmt.Errorf("gossip on %s: %w", o.Listen, err)
		}
		if c.BindAddr = at.IP.String(); len(at.IP) == 0 || at.IP.IsUnspecified() {
			c.BindAddr = "0.0.0.0"
		}
	}
	c.Delegate, c.Alive, c.Events = tagger{g}, &g.others, &g.others
	c.Logger = slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug)
	if g.list, err = memberlist.Create(c); err != nil {
		return nil, fmt.Errorf("gossip on %s: %w", o.Listen, err)
	}
	return g, nil
}

func (g *Gossip) keep(t Tags) error {
	b, err := json.Marshal(t)
	if err == nil && len(b) > memberlist.MetaMaxSize {
		err = fmt.Errorf("gossip: the address %s is too long", t.Address)
	}
	if err == nil {
		g.tags.Store(&b)
	}
	return err
}

// Tell tells others what this node has become.
func (g *Gossip) Tell(t Tags) error {
	if err := g.keep(t); err != nil {
		return err
	}
	_ = g.list.UpdateNode(time.Second) // Who misses it hears it with the next exchange.
	return nil
}

// Run looks for others to gossip with until ctx ends, and then says goodbye.
func (g *Gossip) Run(ctx context.Context) {
	for ctx.Err() == nil {
		g.join(ctx)
		wait := rejoin
		if len(*g.others.all.Load()) == 0 {
			wait = search
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
	}
	_ = g.list.Leave(farewell) // Who misses it finds out.
	_ = g.list.Shutdown()
}

// join asks those peers that are not heard: they may be new, or on the other side of a cut
// that is mended.
func (g *Gossip) join(ctx context.Context) {
	peers, why := g.opts.Peers.Look(ctx)
	for _, m := range *g.others.all.Load() {
		peers = slices.DeleteFunc(peers, func(p string) bool { return p == m.at })
	}
	if len(peers) > 0 {
		_, err := g.list.Join(peers)
		why = errors.Join(why, err)
	}
	if why != nil {
		g.opts.Log.Debug("cannot reach all gossip peers", "err", why)
	}
}

// Addresses are where other nodes of a cluster are, or of all if it is "". Where there are
// several clusters, a node that belongs to none cannot know which is meant.
func (g *Gossip) Addresses(cluster string) (all []string) {
	var clusters []string
	for _, t := range *g.others.all.Load() {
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
		if !g.unclear.Swap(true) {
			g.opts.Log.Warn("nodes of different clusters are gossiping with each other: give each cluster its own cluster.gossip.key", "clusters", clusters)
		}
		return nil
	}
	slices.Sort(all)
	return all
}

// Address is where a node of a cluster is by now, "" if nothing is heard of it.
func (g *Gossip) Address(cluster string, id model.NodeID) string {
	for _, t := range *g.others.all.Load() {
		if t.Cluster == cluster && t.Node == id {
			return t.Address
		}
	}
	return ""
}

// tagger tells memberlist the tags of this node, and has nothing else to say.
type tagger struct{ g *Gossip }

// NodeMeta implements memberlist.Delegate.
func (t tagger) NodeMeta(int) []byte { return *t.g.tags.Load() }

// NotifyMsg implements memberlist.Delegate.
func (tagger) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (tagger) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (tagger) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (tagger) MergeRemoteState([]byte, bool) {}

// others are the nodes that are there, by name. Memberlist tells of them under its lock,
// and of no more than maxMembers: strangers could make this node remember too much.
type others struct {
	self string
	by   map[string]member
	all  atomic.Pointer[[]member]
}

// member is another node: what it says, and where it gossips.
type member struct {
	Tags
	at string
}

var errCrowd = errors.New("gossip: too many members")

// NotifyAlive implements memberlist.AliveDelegate.
func (o *others) NotifyAlive(n *memberlist.Node) error {
	if _, known := o.by[n.Name]; !known && len(o.by) >= maxMembers {
		return errCrowd
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (o *others) NotifyJoin(n *memberlist.Node) { o.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (o *others) NotifyUpdate(n *memberlist.Node) {
	if n.Name == o.self {
		return
	}
	m := member{at: n.Address()}
	if json.Unmarshal(n.Meta, &m.Tags) != nil {
		m.Tags = Tags{} // It is there, and nothing can be done with what it says.
	}
	o.by[n.Name] = m
	o.show()
}

// NotifyLeave implements memberlist.EventDelegate.
func (o *others) NotifyLeave(n *memberlist.Node) {
	delete(o.by, n.Name)
	o.show()
}

func (o *others) show() {
	all := slices.Collect(maps.Values(o.by))
	o.all.Store(&all)
}
