package broker

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
)

// Three things make a node unfit for its cluster that no registration shows: a data directory
// that is the copy of a living node's, one of another cluster, and a clock that is far ahead. It
// finds them out by asking others what they are. Who does not answer proves nothing, and keeps
// nobody from starting.

const (
	// inquiryPatience is how long another node has to say what it is: the address may be
	// that of a machine that is gone, and a start waits for it.
	inquiryPatience = time.Second
	// maxAhead is how far a clock may be ahead of the others': more than a wrong time zone
	// makes, and little of the week for which records are kept by default.
	maxAhead = 24 * time.Hour
)

// inquire asks what is at an address. It has a connection of its own: one that fails is not tried
// again for a while.
func (b *Broker) inquire(ctx context.Context, address string) (bootstrap.Status, error) {
	o := b.calling("inquiring")
	o.ConnectTimeout, o.RequestTimeout = inquiryPatience, inquiryPatience
	p := peers.New(o)
	defer p.Close()
	me := b.status()
	me.Address = b.placeOf(b.config.NodeDoor()) // It may not listen yet.
	return exchange(ctx, p, address, me)
}

// opinion is what the status of another node says about this one.
type opinion int

const (
	abstains opinion = iota
	agrees
	objects
)

// objection asks at all addresses at once. If most of them object and none agrees, it returns what one of those has said.
func (b *Broker) objection(ctx context.Context, addresses []string, judge func(bootstrap.Status) opinion) *bootstrap.Status {
	asking, agree := context.WithCancel(ctx)
	defer agree()
	against := make(chan bootstrap.Status, len(addresses))
	var all sync.WaitGroup
	for _, at := range addresses {
		all.Go(func() {
			s, err := b.inquire(asking, at)
			if err != nil {
				return
			}
			switch judge(s) {
			case agrees:
				agree()
			case objects:
				against <- s
			}
		})
	}
	all.Wait()
	if asking.Err() != nil || 2*len(against) <= len(addresses) {
		return nil
	}
	return new(<-against)
}

// checkTwin returns an error if another process has this node's data directory, or a copy,
// and lives where an image has the node. The controller would take each for the next life of
// the other, for ever, and both would have the same vote. A node that is alone may be copied:
// that is how a backup is tried.
func (b *Broker) checkTwin(ctx context.Context, image *metadata.Image) error {
	at, err := addressOf(image, b.self(), b.config.Cluster.Ways())
	if err != nil || !hasOthers(image) || at == b.config.NodeDoor().Address() { // No two listen there.
		return nil
	}
	me := b.status()
	if s, err := b.inquire(ctx, at); err != nil || s.Cluster != me.Cluster || s.Life != me.Life || s.Address == me.Address {
		return nil
	}
	return fmt.Errorf("%w: node %d runs at %s, and one of the two data directories is a copy of the other: to add a node, start with an empty "+
		"directory and --join; to move the node, stop it there first", errRefused, b.self(), at)
}

// checkCluster returns an error if the addresses that this node is told to join lead to another cluster than that
// of its data directory. One that an image has for a node of its own says nothing against it: that node has
// lost its disk, or is still in the cluster from before a recovery.
func (b *Broker) checkCluster(ctx context.Context, image *metadata.Image) error {
	soon, cancel := context.WithTimeout(ctx, inquiryPatience)
	defer cancel()
	seeds, _ := b.finder.Look(soon) // Names that DNS does not know prove nothing.
	own, others := b.placeOf(b.config.NodeDoor()), append(b.others(image), controllerAddresses(image)...)
	seeds = slices.DeleteFunc(seeds, func(at string) bool { return at == own })
	s := b.objection(ctx, seeds, func(s bootstrap.Status) opinion {
		switch {
		case s.Cluster == b.ClusterID():
			return agrees
		case s.Cluster == "" || slices.Contains(others, s.Address):
			return abstains
		}
		return objects
	})
	if s == nil {
		return nil
	}
	return fmt.Errorf("%w: its data directory belongs to cluster %s, and the node at %s to cluster %s: to join that one, start with an empty "+
		"directory; to stay in this one, remove the other's addresses from cluster.join (--join), cluster.discover and "+
		"controller.quorum.*", errRefused, b.ClusterID(), s.Address, s.Cluster)
}

// checkClock returns an error if this node's clock is far ahead of those of most others, and
// none agrees with it: retention would delete all that it has, and what it leads everywhere.
func (b *Broker) checkClock(ctx context.Context) error {
	asked := b.opts.Now()
	s := b.objection(ctx, b.others(b.quorum.Image()), func(s bootstrap.Status) opinion {
		switch {
		case s.Cluster != b.ClusterID() || s.Node == b.self() || s.NowMillis == 0:
			return abstains
		case asked.Sub(time.UnixMilli(s.NowMillis)) > maxAhead:
			return objects
		}
		return agrees
	})
	if s == nil {
		return nil
	}
	return fmt.Errorf("%w: its clock reads %s, but the other nodes' clocks read %s, so it would delete records too early: correct the wrong clock, and start again",
		errRefused, asked.UTC().Format(time.RFC3339), time.UnixMilli(s.NowMillis).UTC().Format(time.RFC3339))
}

// others are the addresses that an image has for the other nodes.
func (b *Broker) others(image *metadata.Image) (all []string) {
	for _, n := range image.Brokers() {
		if at, err := addressOf(image, n.ID, b.config.Cluster.Ways()); err == nil && n.ID != b.self() {
			all = append(all, at)
		}
	}
	return all
}
