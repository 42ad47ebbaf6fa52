package interbroker

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// fetchPools holds the connections of the replica fetchers. Each pool has one fetcher per node.
type fetchPools struct {
	mu    sync.Mutex
	pools map[fetchPoolKey]*peers.Peers
}

type fetchPoolKey struct {
	fetcher int
	catchUp bool
}

func (f *fetchPools) get(key fetchPoolKey, o peers.Options) *peers.Peers {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pools == nil {
		f.pools = map[fetchPoolKey]*peers.Peers{}
	}
	if f.pools[key] == nil {
		o.Reuse = true
		f.pools[key] = peers.New(o)
	}
	return f.pools[key]
}

func (f *fetchPools) all() []*peers.Peers {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.pools))
}

// SendFetch sends a request of the replica fetcher with the given number to a partition leader.
func (c *Client) SendFetch(ctx context.Context, id model.NodeID, fetcher int, req wire.Request) (wire.Response, error) {
	return c.send(ctx, c.fetch.get(fetchPoolKey{fetcher, false}, c.peerOptions), config.InterBrokerRole, id, req)
}

// SendCatchUpFetch is SendFetch for partitions that have to catch up, whose large responses must not delay other fetches.
func (c *Client) SendCatchUpFetch(ctx context.Context, id model.NodeID, fetcher int, req wire.Request) (wire.Response, error) {
	return c.send(ctx, c.fetch.get(fetchPoolKey{fetcher, true}, c.peerOptions), config.InterBrokerRole, id, req)
}
