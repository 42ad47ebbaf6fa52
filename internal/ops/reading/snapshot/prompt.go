package snapshot

import (
	"context"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/silence"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// promptCluster applies [Limits] to every request, except for the lookups of the map, which pass over a silent broker by themselves.
type promptCluster struct {
	*cluster.Map
	watcher silence.Watcher
}

func (c *promptCluster) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	// A new map may first have to pass over a silent bootstrap address, which would use up the time for the response.
	if _, err := c.Any(ctx); err != nil {
		return nil, err
	}
	return c.watcher.Limit(ctx, c.Map, req)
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

// watchedBroker finds out whether a broker is silent.
type watchedBroker struct {
	cluster *promptCluster
	broker  cluster.Broker
}

func (w watchedBroker) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	open := func() (silence.Conn, error) { return w.cluster.Open(w.broker) }
	return w.cluster.watcher.Watch(ctx, w.broker, open, req)
}
