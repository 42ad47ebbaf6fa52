package gateway

import (
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
)

const (
	// clientIdleTimeout keeps a client's connections and metadata between the requests of a script or a browser.
	clientIdleTimeout = time.Minute
	// maxPooledClients bounds the idle connections. Beyond it, other identities get a new client for each request.
	maxPooledClients = 256
)

// clientPool shares one Kafka client among the requests of each identity.
type clientPool struct {
	backend Backend
	mu      sync.Mutex
	clients map[Identity]*pooledClient
	closed  bool
}

type pooledClient struct {
	id      Identity
	cluster *cluster.Map
	users   int
	expiry  *time.Timer
}

func (p *clientPool) get(id Identity) *pooledClient {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[id]
	if c == nil {
		c = &pooledClient{id: id, cluster: p.backend.Connect(id)}
		if p.clients == nil {
			p.clients = map[Identity]*pooledClient{}
		}
		if !p.closed && len(p.clients) < maxPooledClients {
			p.clients[id] = c
		}
	}
	c.users++
	return c
}

func (p *clientPool) put(c *pooledClient) {
	p.mu.Lock()
	c.users--
	pooled := p.clients[c.id] == c
	switch {
	case !pooled:
	case c.expiry == nil:
		c.expiry = time.AfterFunc(clientIdleTimeout, func() { p.expire(c) })
	default:
		c.expiry.Reset(clientIdleTimeout)
	}
	p.mu.Unlock()
	if !pooled {
		c.cluster.Close()
	}
}

func (p *clientPool) expire(c *pooledClient) {
	p.mu.Lock()
	idle := c.users == 0 && p.clients[c.id] == c
	if idle {
		delete(p.clients, c.id)
	}
	p.mu.Unlock()
	if idle {
		c.cluster.Close()
	}
}

func (p *clientPool) close() {
	p.mu.Lock()
	all := p.clients
	p.clients, p.closed = nil, true
	for _, c := range all {
		if c.expiry != nil {
			c.expiry.Stop()
		}
	}
	p.mu.Unlock()
	for _, c := range all {
		c.cluster.Close()
	}
}
