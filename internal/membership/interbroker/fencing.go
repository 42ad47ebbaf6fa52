package interbroker

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// inquiryTimeout is the interval at which a broker without a lease calls DiscoverFencing.
const inquiryTimeout = 500 * time.Millisecond

// DiscoverFencing asks the other brokers whether this one has been fenced without learning of it, as happens when only its
// link to the controller is cut. If so, the caller must call Start, which continues from the image that shows it.
func (b *Borrower) DiscoverFencing(ctx context.Context) bool {
	own := b.client.quorum.Image()
	if self := own.Broker(b.client.self); self == nil || self.Fenced {
		return false // The broker knows why it has no lease.
	}
	witness := b.findWitness(ctx, own)
	if witness == model.NoNode {
		return false
	}
	l, err := b.borrowFrom(ctx, witness, own) // The witness may be the one whose metadata is stale.
	if err != nil || !b.showsUnknownFencing(l.image) {
		return false
	}
	b.failed[l.controller] = true
	b.publish(l)
	return true
}

// HasUnknownFencing reports whether the borrowed image shows this broker as fenced, and its own does not.
func (b *Borrower) HasUnknownFencing() bool { return b.showsUnknownFencing(b.Image()) }

func (b *Borrower) showsUnknownFencing(borrowed *metadata.Image) bool {
	own := b.client.quorum.Image()
	isFenced := func(image *metadata.Image) bool {
		self := image.Broker(b.client.self)
		return self != nil && self.Fenced
	}
	return borrowed != nil && borrowed.End() > own.End() && isFenced(borrowed) && !isFenced(own)
}

// findWitness returns a broker that does not list this one as live, or NoNode. Every broker asks while there is no
// controller, so the request is small, and goes only to two brokers: at most one of them is the controller.
func (b *Borrower) findWitness(ctx context.Context, own *metadata.Image) model.NodeID {
	ctx, cancel := context.WithTimeout(ctx, inquiryTimeout)
	defer cancel()
	others := slices.DeleteFunc(own.Live(), func(n *metadata.Broker) bool { return n.ID == b.client.self })
	others = others[:min(len(others), 2)]
	answers, witness := make(chan model.NodeID), model.NoNode
	for _, n := range others {
		go func() {
			r, err := peers.As[*wire.DescribeClusterResponse](b.client.SendAlone(ctx, config.ControllerRole, n.ID, wire.NewDescribeClusterRequest()))
			isSelf := func(x wire.DescribeClusterResponseDescribeClusterBroker) bool {
				return x.BrokerID == int32(b.client.self)
			}
			if err != nil || r.ErrorCode != 0 || slices.ContainsFunc(r.Brokers, isSelf) {
				answers <- model.NoNode
				return
			}
			cancel()
			answers <- n.ID
		}()
	}
	for range others {
		witness = max(witness, <-answers)
	}
	return witness
}
