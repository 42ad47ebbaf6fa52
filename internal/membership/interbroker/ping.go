package interbroker

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// pingPool holds the connections for pings. They have the shortest timeout, so they are the first to be dialed again when
// either end gets a new IP address.
type pingPool struct {
	*peers.Peers
	mu sync.Mutex
	// paths has the IP addresses of the latest connection to each target.
	paths map[pingTarget]ipPath
}

// pingTarget is a host name of one incarnation of a node.
type pingTarget struct {
	node  model.NodeID
	epoch int64
	host  string
}

type ipPath struct{ local, remote string }

// onDialKey is the context key of a func(ipPath), which is called if a ping opens a connection.
type onDialKey struct{}

func newPingPool(o peers.Options, sessionTimeout time.Duration) *pingPool {
	dial := o.Dial
	o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		nc, err := dial(ctx, address)
		if onDial, ok := ctx.Value(onDialKey{}).(func(ipPath)); ok && err == nil {
			onDial(ipPath{ipOf(nc.LocalAddr()), ipOf(nc.RemoteAddr())})
		}
		return nc, err
	}
	o.RequestTimeout, o.MaxBackoff = nodehealth.Lease(sessionTimeout), nodehealth.PingInterval/4
	return &pingPool{Peers: peers.New(o), paths: map[pingTarget]ipPath{}}
}

func ipOf(address net.Addr) string {
	if tcp, ok := address.(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return ""
}

// recordPath reports whether a new connection has other IP addresses than the previous one.
func (p *pingPool) recordPath(to pingTarget, path ipPath) (hasChanged bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.paths, func(old pingTarget, _ ipPath) bool { return old.node == to.node && old.epoch != to.epoch })
	previous, isKnown := p.paths[to]
	p.paths[to] = path
	return isKnown && previous != path
}

// Ping sends a ping over the route of a role, and waits for at most a lease. If it finds that either node has a new IP
// address, it closes the other connections to the node, each of which would otherwise hold a request until its timeout.
func (c *Client) Ping(ctx context.Context, role config.Roles, id model.NodeID, req *wire.BrokerHeartbeatRequest) (*wire.BrokerHeartbeatResponse, error) {
	e, err := c.Endpoint(role, id)
	if err != nil {
		return nil, err
	}
	ctx = context.WithValue(ctx, onDialKey{}, func(path ipPath) {
		if n := c.quorum.Image().Node(id); n != nil && c.pings.recordPath(pingTarget{id, n.Epoch, e.Host}, path) {
			c.closeConnectionsTo(append([]metadata.Endpoint{e}, n.Endpoints...))
		}
	})
	return peers.As[*wire.BrokerHeartbeatResponse](c.pings.Send(ctx, addressOf(e), req))
}

func (c *Client) closeConnectionsTo(endpoints []metadata.Endpoint) {
	for _, p := range append(c.fetch.all(), c.control, c.monitoring) {
		for _, e := range endpoints {
			p.Forget(addressOf(e))
		}
	}
	c.closeSpare()
}
