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
	// clusterPatience is the timeout for /cluster, which takes several seconds without a controller.
	clusterPatience = 10 * time.Second
	// maxClusterPages bounds concurrent /cluster requests, each of which examines all partitions.
	maxClusterPages = 2
)

// answerCluster serves the same report as cluster status --json, by querying this node as a client.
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
		_ = e.Encode(h) // Fails only if the client has disconnected.
	}
}

// examine queries this node over an in-process connection, as a client of its first client listener.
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

// forClients returns the first listener that is not reserved for nodes, and its advertised address.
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
