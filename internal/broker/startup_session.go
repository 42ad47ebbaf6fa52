package broker

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/serving/gate"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
)

// A node in a multi-node cluster must serve other nodes before it can serve clients. The other nodes need its vote
// to elect a controller, and it needs the controller to learn which partitions it hosts.

// startupWaitTimeout is how long a client waits during startup before it is disconnected and has to retry.
const startupWaitTimeout = 10 * time.Second

// startupSession is the session of a connection accepted before clients are served.
type startupSession struct {
	ctx         context.Context
	conn        *listener.Conn
	serving     <-chan struct{}
	openFull    func(*listener.Conn) listener.Session
	nodeSession listener.Session
	fullSession listener.Session // Nil until clients are served.
}

// sessionFactory returns the session factory for a listener.
func (b *Broker) sessionFactory(ctx context.Context, by config.Listener, at kafkaapi.Address) func(*listener.Conn) listener.Session {
	serving := sync.OnceValue(func() func(*listener.Conn) listener.Session { return b.api.SessionFactory(ctx, by, at) })
	openFull := func(c *listener.Conn) listener.Session { return serving()(c) }
	var nodes func(*listener.Conn) listener.Session
	if !b.isServing() {
		nodes = kafkaapi.New(kafkaapi.Options{
			Self: b.NodeID(), ClusterID: b.ClusterID(), Config: b.config, Configs: b.configs, Metadata: b.quorum, Replicas: noReplicas{}, Rules: b.rules(),
			Now: b.opts.Now, Clock: b.time.Times, Log: b.log("api"), Cluster: clusterAdapter{b}, ClusterTLS: b.auth.Trust, InterBrokerUsers: b.auth.Users,
			Private: b.privateHandlers(), Gate: gate.NewStarting(b.NodeID(), b.config), History: b.history,
		}).SessionFactory(ctx, by, at)
	}
	return func(c *listener.Conn) listener.Session {
		if b.isServing() {
			return openFull(c)
		}
		return &startupSession{ctx: ctx, conn: c, serving: b.serving, openFull: openFull, nodeSession: nodes(c)}
	}
}

// isServing reports whether the node serves clients yet.
func (b *Broker) isServing() bool {
	select {
	case <-b.serving:
		return true
	default:
		return false
	}
}

// Handle implements [listener.Session]. Inter-broker requests are served immediately, and others wait for startup.
func (e *startupSession) Handle(frame []byte, a *listener.Response) {
	if e.fullSession == nil {
		select {
		case <-e.serving:
		default:
			if kafkaapi.IsServedDuringStartup(e.nodeSession, frame) {
				e.nodeSession.Handle(frame, a)
				return
			}
		}
		select {
		case <-e.serving:
			e.fullSession = e.openFull(e.conn)
			kafkaapi.TransferIdentity(e.fullSession, e.nodeSession)
		case <-e.ctx.Done():
			a.Hangup()
			return
		case <-time.After(startupWaitTimeout): // The wait needs a timeout, because only a read would detect that the client has disconnected.
			a.Hangup()
			return
		}
	}
	e.fullSession.Handle(frame, a)
}

// Close implements [listener.Session].
func (e *startupSession) Close() {
	e.nodeSession.Close()
	if e.fullSession != nil {
		e.fullSession.Close()
	}
}

// connectionDropped reports a connection that ended with an error.
func (b *Broker) connectionDropped(remote net.Addr, err error) {
	if b.isServing() {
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
