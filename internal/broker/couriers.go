package broker

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// couriers sends transaction markers to partitions that other nodes lead. Markers that accumulate during a request
// are batched into the next.
type couriers struct {
	ctx   context.Context
	ask   func(context.Context, model.NodeID, wire.Request) (wire.Response, error)
	start func(func())
	mu    struct {
		sync.Mutex
		bags map[model.NodeID][]parcel // Queues; a node has one while its sender runs.
	}
}

// parcel is a queued marker.
type parcel struct {
	to     model.Partition
	marker partition.Marker
	done   func(error)
}

// maxParcels is the maximum number of markers per request.
const maxParcels = 1000

func newCouriers(ctx context.Context, ask func(context.Context, model.NodeID, wire.Request) (wire.Response, error), start func(func())) *couriers {
	c := &couriers{ctx: ctx, ask: ask, start: start}
	c.mu.bags = map[model.NodeID][]parcel{}
	return c
}

// send queues a marker for a partition's leader, and calls done when it is committed or has failed.
func (c *couriers) send(leader model.NodeID, to model.Partition, m partition.Marker, done func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	bag, runs := c.mu.bags[leader]
	c.mu.bags[leader] = append(bag, parcel{to, m, done})
	if !runs {
		c.start(func() { c.run(leader) })
	}
}

// run sends requests to a node until its queue is empty.
func (c *couriers) run(leader model.NodeID) {
	for {
		c.mu.Lock()
		bag := c.mu.bags[leader]
		if len(bag) == 0 {
			delete(c.mu.bags, leader)
			c.mu.Unlock()
			return
		}
		some := bag[:min(len(bag), maxParcels)]
		c.mu.bags[leader] = bag[len(some):]
		c.mu.Unlock()
		c.bring(leader, some)
	}
}

func (c *couriers) bring(leader model.NodeID, parcels []parcel) {
	q := wire.NewWriteTxnMarkersRequest()
	for _, p := range parcels {
		x := wire.Extend(&q.Markers)
		x.ProducerID, x.ProducerEpoch, x.CoordinatorEpoch = int64(p.marker.ProducerID), p.marker.ProducerEpoch, p.marker.CoordinatorEpoch
		x.TransactionResult, x.TransactionVersion = p.marker.Committed, int8(p.marker.TransactionVersion)
		t := wire.Extend(&x.Topics)
		t.Name, t.PartitionIndexes = p.to.Topic, []int32{p.to.Index}
	}
	answer, err := c.ask(c.ctx, leader, q)
	r, ok := answer.(*wire.WriteTxnMarkersResponse)
	for i, p := range parcels {
		switch {
		case err != nil:
			p.done(err)
		case !ok || i >= len(r.Markers) || len(r.Markers[i].Topics) != 1 || len(r.Markers[i].Topics[0].Partitions) != 1:
			p.done(wire.UnknownServerError)
		default:
			if e := wire.ErrorCode(r.Markers[i].Topics[0].Partitions[0].ErrorCode); e != wire.None {
				p.done(e)
			} else {
				p.done(nil)
			}
		}
	}
}
