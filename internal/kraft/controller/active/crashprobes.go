package active

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// When a process crashes, its connections close and its port refuses new ones. The judge selects the brokers to
// probe and evaluates the results: see [nodehealth.Judge.Probed].

const (
	// minProbeInterval is the minimum interval between probes. It is longer than a live broker takes to reopen its
	// listener. The interval backs off to maxProbeInterval.
	minProbeInterval = 50 * time.Millisecond
	maxProbeInterval = time.Second
	// probeTimeout is the timeout of one probe. It can be short, because a refused connection fails immediately.
	probeTimeout = 300 * time.Millisecond
)

// heartbeatConn is the connection by which a broker sends heartbeats.
type heartbeatConn struct {
	ctx   context.Context // Ends when the connection closes.
	epoch int64           // The broker epoch.
}

// trackConnection records the connection on which a heartbeat arrived.
func (c *Controller) trackConnection(ctx context.Context, q *wire.BrokerHeartbeatRequest) {
	id := model.NodeID(q.BrokerID)
	if id == c.opts.Self {
		return
	}
	if c.heartbeatConns[id].ctx != ctx {
		context.AfterFunc(ctx, c.triggerProbe)
	}
	c.heartbeatConns[id] = heartbeatConn{ctx, q.BrokerEpoch}
}

// triggerProbe triggers a check for crashed brokers.
func (c *Controller) triggerProbe() { c.probeTrigger.Wake() }

// detectCrashes probes brokers that may have crashed, until ctx ends.
func (c *Controller) detectCrashes(ctx context.Context) {
	timer := time.NewTimer(maxProbeInterval)
	timer.Stop() // Idle until triggerProbe is called.
	defer timer.Stop()
	delay := time.Duration(0)
	for {
		select {
		case <-c.probeTrigger:
			delay = 0
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		suspects := c.suspects(ctx)
		if len(suspects) == 0 {
			timer.Stop()
			continue
		}
		var probes sync.WaitGroup
		for _, b := range suspects {
			probes.Go(func() { c.probeBroker(ctx, b) })
		}
		probes.Wait()
		if !backoff.Sleep(ctx, minProbeInterval) {
			return
		}
		timer.Reset(delay)
		delay = min(2*delay+minProbeInterval, maxProbeInterval)
	}
}

func (c *Controller) suspects(ctx context.Context) (suspects []*metadata.Broker) {
	c.runTask(ctx, func(image *metadata.Image) []metadata.Record {
		now := c.opts.Now()
		for id, l := range c.heartbeatConns {
			if l.ctx.Err() != nil {
				c.opts.Health.with(func(j *nodehealth.Judge) { j.Disconnected(id, l.epoch) })
				delete(c.heartbeatConns, id)
			}
		}
		c.opts.Health.with(func(j *nodehealth.Judge) { suspects = j.Suspects(image, now) })
		return nil
	})
	return suspects
}

// probeBroker probes a broker from this node and from one other node. It fences the broker if the results show that
// it has crashed; see [nodehealth.Judge.Probed].
func (c *Controller) probeBroker(ctx context.Context, b *metadata.Broker) {
	err := c.probe(ctx, c.opts.Self, b.ID)
	if isConnectionRefused(err) {
		err = c.probeFromOtherNodes(ctx, b.ID)
	}
	c.runTask(ctx, func(image *metadata.Image) []metadata.Record {
		if err == nil || isConnectionRefused(err) {
			c.opts.Health.with(func(j *nodehealth.Judge) { j.Probed(b.ID, b.Epoch, err != nil, c.opts.Now()) })
		}
		return c.recordVerdicts(image)
	})
}

// probeFromOtherNodes asks other brokers to probe a node, until one gets a conclusive result.
func (c *Controller) probeFromOtherNodes(ctx context.Context, at model.NodeID) error {
	for _, b := range c.opts.Quorum.Image().Live() {
		if b.ID == c.opts.Self || b.ID == at {
			continue
		}
		if err := c.probe(ctx, b.ID, at); err == nil || isConnectionRefused(err) {
			return err
		}
	}
	return errNoWitness
}

var errNoWitness = errors.New("active: no other node could probe the broker")

func (c *Controller) probe(ctx context.Context, by, at model.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return c.opts.Probe(ctx, by, at)
}

func isConnectionRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
