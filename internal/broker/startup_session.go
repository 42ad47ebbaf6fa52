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

// A node in a multi-node cluster must serve other nodes before it can serve clients. They need its vote to elect a
// controller, and it needs the controller to learn its partitions.

// earlyPatience is how long a client waits during startup before it is disconnected and has to retry.
const earlyPatience = 10 * time.Second

// early is the session of a connection accepted before clients are served.
type early struct {
	ctx     context.Context
	conn    *listener.Conn
	serving <-chan struct{}
	whole   func(*listener.Conn) listener.Session
	nodes   listener.Session
	session listener.Session // Nil until clients are served.
}

// receive returns the session factory for a listener.
func (b *Broker) receive(ctx context.Context, by config.Listener, at kafkaapi.Address) func(*listener.Conn) listener.Session {
	serving := sync.OnceValue(func() func(*listener.Conn) listener.Session { return b.api.Serving(ctx, by, at) })
	whole := func(c *listener.Conn) listener.Session { return serving()(c) }
	var nodes func(*listener.Conn) listener.Session
	if !b.serves() {
		nodes = kafkaapi.New(kafkaapi.Options{
			Self: b.NodeID(), ClusterID: b.ClusterID(), Config: b.config, Configs: b.configs, Metadata: b.quorum, Replicas: noReplicas{}, Rules: b.rules(),
			Now: b.opts.Now, Log: b.log("api"), Cluster: clusterAdapter{b}, Trust: b.auth.Trust, Own: b.auth.Users,
		}).Serving(ctx, by, at)
	}
	return func(c *listener.Conn) listener.Session {
		if b.serves() {
			return whole(c)
		}
		return &early{ctx: ctx, conn: c, serving: b.serving, whole: whole, nodes: nodes(c)}
	}
}

// serves reports whether the node serves clients yet.
func (b *Broker) serves() bool {
	select {
	case <-b.serving:
		return true
	default:
		return false
	}
}

// Handle implements [listener.Session]. Inter-broker requests are served immediately, and others wait for startup.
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
		case <-time.After(earlyPatience): // Only a read would detect a disconnected client.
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

// dropped reports a connection that ended with an error.
func (b *Broker) dropped(remote net.Addr, err error) {
	if b.serves() {
		b.api.Dropped(remote, err)
	}
}

// noReplicas stands in for the replicas before they are open.
type noReplicas struct{}

// Partition implements [kafkaapi.Replicas].
func (noReplicas) Partition(model.Partition) (*partition.Partition, error) {
	return nil, kafkaapi.ErrNoReplica
}

// CleanedEnd implements [kafkaapi.Replicas].
func (noReplicas) CleanedEnd(model.Partition) model.Offset { return 0 }
