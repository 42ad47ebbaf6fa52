package snapshot

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/silence"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// promptCluster applies [Limits] to every request, except for the lookups of the map, which pass over a silent broker by themselves.
type promptCluster struct {
	*cluster.Map
	limits   Limits
	silences *silences
}

func (c *promptCluster) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	ctx, cancel := c.limitResponse(ctx)
	defer cancel()
	return c.Map.Do(ctx, req)
}

func (c *promptCluster) limitResponse(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, c.limits.Response, noResponseWithin(c.limits.Response))
}

func noResponseWithin(limit time.Duration) error {
	return fmt.Errorf("no response within %s: %w", limit, context.DeadlineExceeded)
}

func (c *promptCluster) Node(ctx context.Context, id model.NodeID) (cluster.Broker, error) {
	return c.watch(c.Map.Node(ctx, id))
}

func (c *promptCluster) Controller(ctx context.Context) (cluster.Broker, error) {
	return c.watch(c.Map.Controller(ctx))
}

func (c *promptCluster) Leader(ctx context.Context, topic string, partition int32) (cluster.Broker, error) {
	return c.watch(c.Map.Leader(ctx, topic, partition))
}

func (c *promptCluster) Coordinator(ctx context.Context, kind cluster.CoordinatorKind, key string) (cluster.Broker, error) {
	return c.watch(c.Map.Coordinator(ctx, kind, key))
}

func (c *promptCluster) NodeOf(b cluster.Broker) model.NodeID { return c.Map.NodeOf(unwatched(b)) }

func (c *promptCluster) Open(b cluster.Broker) (cluster.Conn, error) { return c.Map.Open(unwatched(b)) }

func (c *promptCluster) watch(b cluster.Broker, err error) (cluster.Broker, error) {
	if err != nil {
		return nil, err
	}
	return watchedBroker{cluster: c, broker: b}, nil
}

func unwatched(b cluster.Broker) cluster.Broker {
	if w, ok := b.(watchedBroker); ok {
		return w.broker
	}
	return b
}

// watchedBroker finds out whether a broker is silent. That takes no request unless a response is slow.
type watchedBroker struct {
	cluster *promptCluster
	broker  cluster.Broker
}

// errResponded ends the probe of a broker whose response has arrived after all.
var errResponded = errors.New("the broker has responded")

func (w watchedBroker) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	silence := w.cluster.silences.of(ctx, w.broker, w.cluster.limits.Silence)
	if silence.Err() != nil {
		return nil, context.Cause(silence)
	}
	ctx, cancel := w.cluster.limitResponse(ctx)
	defer cancel()
	asking, end := context.WithCancelCause(ctx)
	stopFollowing := context.AfterFunc(silence, func() { end(context.Cause(silence)) })
	defer stopFollowing()

	var probing sync.WaitGroup
	probing.Go(func() {
		if w.isSilent(asking) {
			silence.declare(w.cluster.limits.Silence)
		}
	})
	resp, err := w.broker.Do(expiring{asking}, req)
	if err == nil {
		end(errResponded)
	}
	end(nil)
	probing.Wait()

	if err != nil && silence.Err() != nil {
		return nil, context.Cause(silence)
	}
	return resp, err
}

// isSilent runs beside a request. If that is slow, it sends a probe on a new connection, where no request is ahead of it.
func (w watchedBroker) isSilent(ctx context.Context) bool {
	limit := w.cluster.limits.Silence
	delay := limit / 3
	if !backoff.Sleep(ctx, delay) {
		return false
	}
	c, err := w.cluster.Open(w.broker)
	if err != nil {
		return false
	}
	defer c.Close()

	began := time.Now()
	probing, cancel := context.WithTimeout(ctx, limit-delay)
	defer cancel()
	_, err = c.Do(probing, wire.UpTo{Request: wire.NewApiVersionsRequest()})
	isUnanswered := err != nil && backoff.HasEnded(probing) && !errors.Is(context.Cause(ctx), errResponded)

	// Many callers have a deadline of their own, which ends the probe just before the limit.
	return isUnanswered && time.Since(began) > delay
}

// expiring reports a cancellation for silence as a missed deadline. A connection then closes, and no later request waits behind this one.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return e.Context.Err()
}
