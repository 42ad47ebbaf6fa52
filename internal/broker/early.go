package broker

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
)

// A node of several has to answer the others before it can answer clients: they need
// its vote to find a controller, and it needs one to know its partitions.

// earlyPatience is how long a client is kept waiting. He comes again.
const earlyPatience = 10 * time.Second

// early is a connection that came before clients are answered.
type early struct {
	ctx     context.Context
	conn    *listener.Conn
	serving <-chan struct{}
	whole   func(*listener.Conn) listener.Session
	nodes   listener.Session
	session listener.Session // Nil until clients are answered.
}

// receive makes the sessions of connections by a listener.
func (b *Broker) receive(ctx context.Context, by config.Listener, at kafkaapi.Address) func(*listener.Conn) listener.Session {
	serving := sync.OnceValue(func() func(*listener.Conn) listener.Session { return b.api.Serving(ctx, by, at) })
	whole := func(c *listener.Conn) listener.Session { return serving()(c) }
	var nodes func(*listener.Conn) listener.Session
	if !b.serves() {
		nodes = kafkaapi.New(kafkaapi.Options{
			Self: b.self(), ClusterID: b.ClusterID(), Config: b.config, Configs: b.configs, Metadata: b.quorum, Replicas: noReplicas{}, Rules: b.rules(),
			Now: b.opts.Now, Log: b.log("api"), Cluster: b.cluster, Trust: b.trust, Own: b.logins.users,
		}).Serving(ctx, by, at)
	}
	return func(c *listener.Conn) listener.Session {
		if b.serves() {
			return whole(c)
		}
		return &early{ctx: ctx, conn: c, serving: b.serving, whole: whole, nodes: nodes(c)}
	}
}

// serves reports whether clients are answered.
func (b *Broker) serves() bool {
	select {
	case <-b.serving:
		return true
	default:
		return false
	}
}

// Handle implements [listener.Session]. What nodes ask is answered at once, all else
// when it can be.
func (e *early) Handle(frame []byte, a *listener.Answer) {
	if e.session == nil {
		select {
		case <-e.serving:
		default:
			if kafkaapi.IsEarly(e.nodes, frame) {
				e.nodes.Handle(frame, a)
				return
			}
		}
		select {
		case <-e.serving:
			e.session = e.whole(e.conn)
			kafkaapi.Introduce(e.session, e.nodes)
		case <-e.ctx.Done():
			a.Hangup()
			return
		case <-time.After(earlyPatience): // Who has gone is noticed by reading only.
			a.Hangup()
			return
		}
	}
	e.session.Handle(frame, a)
}

// Close implements [listener.Session].
func (e *early) Close() {
	e.nodes.Close()
	if e.session != nil {
		e.session.Close()
	}
}

// dropped tells of a connection that ended by an error.
func (b *Broker) dropped(remote net.Addr, err error) {
	if b.serves() {
		b.api.Dropped(remote, err)
	}
}

// noReplicas are the partitions of a node that has not opened them.
type noReplicas struct{}

// Partition implements [kafkaapi.Replicas].
func (noReplicas) Partition(model.Partition) (*partition.Partition, error) {
	return nil, kafkaapi.ErrNoReplica
}

// CleanedEnd implements [kafkaapi.Replicas].
func (noReplicas) CleanedEnd(model.Partition) model.Offset { return 0 }
