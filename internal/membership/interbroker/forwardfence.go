package interbroker

import (
	"math/rand/v2"
	"sync"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The network can deliver a forwarded request after its retry has succeeded. The client has its response by then, and the
// late copy could delete a topic that it has created again.
//
// All attempts of a request therefore use one slot, with rising serial numbers, and name the controller's epoch. The
// controller rejects an attempt for another epoch, or one that a later attempt in its slot has overtaken. Concurrent requests
// have different slots, so their order does not matter.

// forwardFence has both ends of that rule.
type forwardFence struct {
	mu   sync.Mutex
	idle []*slot
	// serials has the latest serial number of each slot that this node has admitted as the controller of epoch.
	serials map[int64]int64
	epoch   model.Epoch
}

type slot struct{ id, serial int64 }

// maxSlots is far above the requests that all brokers forward at a time. Slots accumulate only as brokers restart.
const maxSlots = 1 << 16

func (f *forwardFence) acquire() *slot {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.idle) == 0 {
		return &slot{id: rand.Int64()}
	}
	s := f.idle[len(f.idle)-1]
	f.idle = f.idle[:len(f.idle)-1]
	return s
}

func (f *forwardFence) release(s *slot) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.idle = append(f.idle, s)
}

// nextAttempt returns a numbered copy of an Envelope request, and any other request unchanged.
func (s *slot) nextAttempt(req wire.Request, epoch model.Epoch) wire.Request {
	q, ok := req.(*wire.EnvelopeRequest)
	if !ok {
		return req
	}
	s.serial++
	attempt := *q
	attempt.Slot, attempt.Serial, attempt.ControllerEpoch = s.id, s.serial, int32(epoch)
	return &attempt
}

// AdmitForwarded reports whether the active controller may execute a forwarded request. Those of Kafka and of earlier
// releases have no serial number, and always pass.
func (c *Client) AdmitForwarded(q *wire.EnvelopeRequest) bool {
	return c.forwards.admit(q, c.quorum.Leads)
}

func (f *forwardFence) admit(q *wire.EnvelopeRequest, leads func() (model.Epoch, bool)) bool {
	if q.Serial == 0 {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if epoch, _ := leads(); f.serials == nil || f.epoch != epoch || len(f.serials) >= maxSlots {
		f.serials, f.epoch = map[int64]int64{}, epoch
	}
	if model.Epoch(q.ControllerEpoch) != f.epoch || q.Serial <= f.serials[q.Slot] {
		return false
	}
	f.serials[q.Slot] = q.Serial
	return true
}
