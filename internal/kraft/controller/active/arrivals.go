package active

import (
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// arrivals holds each broker's latest heartbeat until the quorum's event loop, which may be busy, takes note of it.
type arrivals struct {
	mu     lockorder.Mutex[lockorder.Arrivals]
	latest map[model.NodeID]controller.Arrival
}

// recordArrival notes a heartbeat of a registered broker.
func (c *Controller) recordArrival(q *wire.BrokerHeartbeatRequest) {
	id := model.NodeID(q.BrokerID)
	if b := c.opts.Quorum.Image().Broker(id); b == nil || b.Epoch != q.BrokerEpoch {
		return
	}
	c.arrivals.mu.Lock()
	defer c.arrivals.mu.Unlock()
	if c.arrivals.latest == nil {
		c.arrivals.latest = map[model.NodeID]controller.Arrival{}
	}
	c.arrivals.latest[id] = controller.Arrival{Node: id, Epoch: q.BrokerEpoch, At: c.opts.Now()}
}

// applyArrivals renews the sessions of the brokers whose heartbeats have arrived. It runs on the event loop.
func (c *Controller) applyArrivals() {
	c.arrivals.mu.Lock()
	defer c.arrivals.mu.Unlock()
	for _, a := range c.arrivals.latest {
		c.liveness.Arrived(a, c.opts.HeartbeatInterval)
	}
	clear(c.arrivals.latest)
}
