package dafkacmd

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/lib/fdreserve"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/nodestatus"
)

// metric is a metric of a brokerless node.
type metric struct {
	name, kind, help string // The name omits the dafka_ prefix.
	value            float64
}

func (f *dafkaFlags) addHTTP(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.http, "http", "", "HOST:PORT for /metrics, /live and /ready")
}

// httpServer is the HTTP server. A nil value means that none is running.
type httpServer struct{ server *http.Server }

// serveHTTP serves metrics if configured. Any response means that the node is live. missing returns what the node
// needs to become ready, or "".
func (f *dafkaFlags) serveHTTP(log *slog.Logger, missing func() string, metrics func() []metric) (*httpServer, error) {
	if f.http == "" {
		return nil, nil
	}
	l, err := net.Listen("tcp", f.http)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /live", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "live\n") })
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		if what := missing(); what != "" {
			http.Error(w, what, http.StatusServiceUnavailable)
			return
		}
		io.WriteString(w, "ready\n")
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		for _, x := range metrics() {
			fmt.Fprintf(w, "# HELP dafka_%s %s\n# TYPE dafka_%[1]s %[3]s\ndafka_%[1]s %[4]v\n", x.name, x.help, x.kind, x.value)
		}
	})
	p := &httpServer{&http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute}}
	go func() { _ = p.server.Serve(fdreserve.Guard(l, fdreserve.HTTPLimit(), log)) }()
	return p, nil
}

func (p *httpServer) close() {
	if p != nil {
		_ = p.server.Close()
	}
}

// isExternal reports whether other machines can reach an endpoint.
func isExternal(endpoint string) bool {
	host, _, err := net.SplitHostPort(strings.TrimPrefix(endpoint, "tcp://"))
	return err == nil && !nodestatus.IsLoopback(host)
}

// connectEndpoint converts a bind endpoint to one that this machine can connect to.
func connectEndpoint(endpoint string) string { return strings.Replace(endpoint, "*", "127.0.0.1", 1) }
