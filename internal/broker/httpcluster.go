package broker

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/internal/server/listener"
)

const (
	// clusterPatience is how long the page about the cluster may take: without a controller
	// that is some seconds.
	clusterPatience = 10 * time.Second
	// maxClusterPages is how many may be made at a time: each looks at all partitions.
	maxClusterPages = 2
)

// answerCluster tells how the cluster is, as cluster status --json does: this node is asked
// like any other.
func (b *Broker) answerCluster() http.HandlerFunc {
	busy := make(chan struct{}, maxClusterPages)
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case busy <- struct{}{}:
			defer func() { <-busy }()
		default:
			http.Error(w, "too many concurrent requests", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), clusterPatience)
		defer cancel()
		h, err := b.examine(ctx)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		e := json.NewEncoder(w)
		e.SetEscapeHTML(false)
		_ = e.Encode(h) // Who asked has gone.
	}
}

// examine asks the node over a connection that leaves no process, as a client of its first listener would.
func (b *Broker) examine(ctx context.Context) (*health.Cluster, error) {
	if !b.ready.Load() {
		return nil, errors.New("not ready")
	}
	name, at := b.forClients()
	ctx, cancel := context.WithCancel(ctx)
	within := listener.NewServer(listener.Options{
		Budget: b.budget, MaxFrame: int(b.config.RequestMaxBytes), Idle: clusterPatience, Name: name, Lane: kafkaapi.Lane,
		Open: b.api.Inside(ctx, name, at), Dropped: b.dropped,
	})
	defer within.Stop(ctx)
	defer cancel()
	c := conn.New("this node", conn.Options{ClientID: "barnabas-http", Dial: func(context.Context, string) (net.Conn, error) {
		client, server := net.Pipe()
		within.Admit(server)
		return client, nil
	}})
	defer c.Close()
	return health.Examine(ctx, c, b.opts.Now())
}

// forClients is the first listener that nodes do not have to themselves, and where its clients find the node.
func (b *Broker) forClients() (name string, at kafkaapi.Address) {
	for _, l := range b.Bound() {
		if b.config.Cluster.OwnListener && l.Name == b.config.Cluster.Listener {
			continue
		}
		at = b.doors.advertised()[l.Name]
		if tcp, ok := l.Addr.(*net.TCPAddr); ok && at.Host == "" {
			if at.Host = tcp.IP.String(); tcp.IP.IsUnspecified() {
				at.Host = "localhost"
			}
		}
		return l.Name, at
	}
	return "", at
}
