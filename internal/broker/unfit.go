package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/founding"
	"github.com/barnabas-log/barnabas/internal/metadata"
	"github.com/barnabas-log/barnabas/internal/peers"
)

// Two things make a node unfit for its cluster that no registration shows: a data directory
// that is the copy of a living node's, and a clock that is far ahead. It finds them out by asking
// others what they are. Who does not answer proves nothing, and keeps nobody from starting.

const (
	// inquiryPatience is how long another node has to say what it is: the address may be
	// that of a machine that is gone, and a start waits for it.
	inquiryPatience = time.Second
	// maxAhead is how far a clock may be ahead of the others': more than a wrong time zone
	// makes, and little of the week for which records are kept by default.
	maxAhead = 24 * time.Hour
)

// inquire asks what is at an address, and reports whether that is a node of this cluster.
// It has a connection of its own: one that fails is not tried again for a while.
func (b *Broker) inquire(ctx context.Context, address string) (founding.Status, bool) {
	o := b.calling("inquiring")
	o.ConnectTimeout, o.RequestTimeout = inquiryPatience, inquiryPatience
	p := peers.New(o)
	defer p.Close()
	me := b.status()
	me.Address = b.placeOf(b.config.NodeDoor()) // It may not listen yet.
	s, err := exchange(ctx, p, address, me)
	return s, err == nil && s.Cluster == me.Cluster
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
	if s, ok := b.inquire(ctx, at); !ok || s.Life != me.Life || s.Address == me.Address {
		return nil
	}
	return fmt.Errorf("%w: node %d runs at %s, and one of the two data directories is a copy of the other: "+
		"for a further node, start with an empty one and --join; to move the node, stop it there first", errRefused, b.self(), at)
}

// checkClock returns an error if this node's clock is far ahead of those of most others, and
// none agrees with it: retention would delete all that it has, and what it leads everywhere.
func (b *Broker) checkClock(ctx context.Context) error {
	image := b.quorum.Image()
	asking, agree := context.WithCancel(ctx)
	defer agree()
	earlier := make(chan time.Time, len(image.Brokers()))
	others := 0
	var all sync.WaitGroup
	for _, n := range image.Brokers() {
		at, err := addressOf(image, n.ID, b.config.Cluster.Ways())
		if err != nil || n.ID == b.self() {
			continue
		}
		others++
		all.Go(func() {
			asked := b.opts.Now()
			s, ok := b.inquire(asking, at)
			switch theirs := time.UnixMilli(s.NowMillis); {
			case !ok || s.Node != n.ID || s.NowMillis == 0:
			case asked.Sub(theirs) > maxAhead:
				earlier <- theirs
			default:
				agree()
			}
		})
	}
	all.Wait()
	if asking.Err() != nil || 2*len(earlier) <= others {
		return nil
	}
	return fmt.Errorf("%w: its clock says %s, and those of the other nodes %s, so it would delete records before their time: set the clock that is wrong, and start again",
		errRefused, b.opts.Now().UTC().Format(time.RFC3339), (<-earlier).UTC().Format(time.RFC3339))
}
