package active

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// When a process crashes, its connections close and its port refuses new ones. Liveness selects the brokers to
// probe and evaluates the results: see [controller.Liveness.Refused].

const (
	// minProbeInterval is the minimum interval between probes, longer than a listener takes to reopen. The interval
	// backs off to maxProbeInterval.
	lookAgain  = 50 * time.Millisecond
	lookSeldom = time.Second
	// lookPatience is the probe timeout. A refusal is immediate.
	lookPatience = 300 * time.Millisecond
)

// line is the connection by which a broker sends heartbeats.
type line struct {
	ctx   context.Context // Ends when the connection closes.
	epoch int64           // Of the broker.
}

// attend records the connection on which a heartbeat arrived.
func (c *Controller) attend(ctx context.Context, q *wire.BrokerHeartbeatRequest) {
	id := model.NodeID(q.BrokerID)
	if id == c.opts.Self {
		return
	}
	if c.lines[id].ctx != ctx {
		context.AfterFunc(ctx, c.doubt)
	}
	c.lines[id] = line{ctx, q.BrokerEpoch}
}

// doubt triggers a check for crashed brokers.
func (c *Controller) doubt() {
	select {
	case c.doubts <- struct{}{}:
	default:
	}
}

// findCrashed probes brokers that may have crashed, until ctx ends.
func (c *Controller) findCrashed(ctx context.Context) {
	timer := time.NewTimer(lookSeldom)
	timer.Stop() // Idle until triggerProbe is called.
	defer timer.Stop()
	rest := time.Duration(0)
	for {
		select {
		case <-c.doubts:
			rest = 0
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		doubtful := c.doubtful(ctx)
		if len(doubtful) == 0 {
			timer.Stop()
			continue
		}
		var looking sync.WaitGroup
		for _, b := range doubtful {
			looking.Go(func() { c.lookAt(ctx, b) })
		}
		looking.Wait()
		if !wait(ctx, lookAgain) {
			return
		}
		timer.Reset(rest)
		rest = min(2*rest+lookAgain, lookSeldom)
	}
}

func (c *Controller) doubtful(ctx context.Context) (doubtful []*metadata.Broker) {
	c.tend(ctx, func(image *metadata.Image) []metadata.Record {
		now := c.opts.Now()
		for id, l := range c.lines {
			if l.ctx.Err() != nil {
				c.liveness.HungUp(id, l.epoch, now)
				delete(c.lines, id)
			}
		}
		doubtful = c.liveness.Doubtful(image, now)
		return nil
	})
	return doubtful
}

// lookAt probes a broker from this node and one other, and fences it if that completes the evidence of a crash.
func (c *Controller) lookAt(ctx context.Context, b *metadata.Broker) {
	witnesses := []model.NodeID{c.opts.Self}
	err := c.look(ctx, c.opts.Self, b.ID)
	if isRefusal(err) {
		var other model.NodeID
		if other, err = c.askOthers(ctx, b.ID); isRefusal(err) {
			witnesses = append(witnesses, other)
		}
	}
	c.tend(ctx, func(image *metadata.Image) []metadata.Record {
		now := c.opts.Now()
		if err == nil {
			c.liveness.Reached(b.ID, b.Epoch, now)
		}
		if isRefusal(err) {
			for _, by := range witnesses {
				c.liveness.Refused(b.ID, b.Epoch, by, now)
			}
		}
		return c.expire(image, now)
	})
}

// askOthers asks other brokers to probe a node, until one gets a conclusive result.
func (c *Controller) askOthers(ctx context.Context, at model.NodeID) (by model.NodeID, err error) {
	err = errNobody
	for _, b := range c.opts.Quorum.Image().Live() {
		if b.ID == c.opts.Self || b.ID == at {
			continue
		}
		if err = c.look(ctx, b.ID, at); err == nil || isRefusal(err) {
			return b.ID, err
		}
	}
	return model.NoNode, err
}

var errNobody = errors.New("active: no other node could probe the broker")

func (c *Controller) look(ctx context.Context, by, at model.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	return c.opts.Look(ctx, by, at)
}

func isRefusal(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
