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

// Registration cannot detect three problems that make a node unfit for its cluster: a data directory copied from a
// live node, a data directory of another cluster, and a clock that is far ahead. The node detects them by querying
// the status of other nodes. A node that does not respond proves nothing and does not block startup.

const (
	// inquiryPatience is the timeout for a status query. It is short because startup waits for it and the machine
	// may be gone.
	inquiryPatience = time.Second
	// maxAhead is how far a clock may be ahead of the others. It exceeds any time zone error, and is small compared
	// with the default retention of a week.
	maxAhead = 24 * time.Hour
)

// inquire queries the status of the node at an address. It uses its own connection, because a failed one backs off
// before it reconnects.
func (b *Broker) inquire(ctx context.Context, address string) (bootstrap.Status, error) {
	o := b.calling("inquiring")
	o.ConnectTimeout, o.RequestTimeout = inquiryPatience, inquiryPatience
	p := peers.New(o)
	defer p.Close()
	me := b.status()
	me.Address = b.placeOf(b.config.NodeDoor()) // The listener may not be open yet.
	return exchange(ctx, p, address, me)
}

// opinion is what the status of another node says about this one.
type opinion int

const (
	abstains opinion = iota
	agrees
	objects
)

// objection queries all addresses concurrently. If a majority objects and none agrees, it returns the status of one
// that objects.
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

// checkTwin returns an error if another process with this node's data directory, or a copy of it, runs at the
// node's registered address. The two would keep replacing each other's registration and would share one vote. A
// single node may be copied, which is how backups are tested.
func (b *Broker) checkTwin(ctx context.Context, image *metadata.Image) error {
	at, err := addressOf(image, b.self(), b.config.Cluster.Ways())
	if err != nil || !hasOthers(image) || at == b.config.NodeDoor().Address() { // Two processes cannot listen on the same address.
		return nil
	}
	me := b.status()
	if s, err := b.inquire(ctx, at); err != nil || s.Cluster != me.Cluster || s.Life != me.Life || s.Address == me.Address {
		return nil
	}
	return fmt.Errorf("%w: node %d runs at %s, and one of the two data directories is a copy of the other: to add a node, start with an empty "+
		"directory and --join; to move the node, stop it there first", errRefused, b.self(), at)
}

// checkCluster returns an error if the seeds belong to a different cluster than the data directory. Seeds that the
// image lists as this cluster's nodes are ignored: such a node has lost its disk, or is still in the cluster from
// before a recovery.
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

// checkClock returns an error if this node's clock is far ahead of a majority of the others, and none agrees with
// it. Retention would delete all its records, and on every replica those of the partitions that it leads.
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
