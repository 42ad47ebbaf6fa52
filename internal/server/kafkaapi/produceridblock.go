package kafkaapi

import (
	"context"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// producerIDs is the block of producer ids that this node may hand out.
type producerIDs struct {
	mu        sync.Mutex
	next, end model.ProducerID
}

// take returns the next producer ID, or false if the block is used up.
func (p *producerIDs) take() (model.ProducerID, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next >= p.end {
		return 0, false
	}
	p.next++
	return p.next - 1, true
}

// more extends an allocated ID to a range of up to n consecutive IDs, and returns the end of the range.
func (p *producerIDs) more(first model.ProducerID, n int) (end model.ProducerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != first+1 {
		return first + 1 // Another caller took the next ID.
	}
	p.next = max(p.next, min(p.end, first+model.ProducerID(n)))
	return p.next
}

// refill switches to a new block. Any IDs left in the old block are discarded, since IDs are plentiful.
func (p *producerIDs) refill(first, end model.ProducerID) {
	p.mu.Lock()
	p.next, p.end = first, end
	p.mu.Unlock()
}

// producerIDMillis is how long a producer waits for a new block of ids.
const producerIDMillis = 10_000

func (h *txnHandler) newProducerID(c *call) (model.ProducerID, error) {
	for {
		if id, ok := h.producers.take(); ok {
			return id, nil
		}
		first, end, err := h.newBlock(c)
		if err != nil {
			return 0, err
		}
		h.producers.refill(first, end)
	}
}

// newBlock gets producer ids that no other node will hand out.
func (h *txnHandler) newBlock(c *call) (first, end model.ProducerID, err error) {
	if !h.controller.mustForward(c) {
		err = h.controller.propose(c, producerIDMillis, func(image *metadata.Image) (records []metadata.Record, err error) {
			records, first, end = h.rules.ProducerIDs(image, h.self)
			return records, nil
		})
		return first, end, err
	}
	q := wire.NewAllocateProducerIDsRequest()
	q.BrokerID, q.BrokerEpoch = int32(h.self), h.cluster.BrokerEpoch()
	ctx, cancel := context.WithTimeout(c.conn.ctx, producerIDMillis*time.Millisecond)
	defer cancel()
	resp, err := h.cluster.Ask(ctx, q)
	if err != nil {
		return 0, 0, err
	}
	r, ok := resp.(*wire.AllocateProducerIDsResponse)
	if !ok || r.ErrorCode != 0 || r.ProducerIDLen <= 0 {
		return 0, 0, wire.CoordinatorNotAvailable
	}
	first = model.ProducerID(r.ProducerIDStart)
	return first, first + model.ProducerID(r.ProducerIDLen), nil
}

// ProducerIDs allocates up to n producer IDs for a coordinator. The range is empty if none are available now.
func (a *API) ProducerIDs(ctx context.Context, n int) (first, end model.ProducerID) {
	first, err := a.transactions.newProducerID(internalCall(ctx))
	if err != nil {
		return 0, 0
	}
	return first, a.transactions.producers.more(first, n)
}
