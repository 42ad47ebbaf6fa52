package broker

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
)

// serveHTTP serves /metrics, /live, /ready, /cluster and optionally Go's profiles, from the beginning of startup. A
// port in use is an error only if http.listen was set explicitly.
func (b *Broker) serveHTTP() error {
	if b.config.HTTPListen == "" {
		return nil
	}
	l, err := net.Listen("tcp", b.config.HTTPListen)
	if err != nil {
		if b.config.HTTPListenGiven {
			return fmt.Errorf("http: %w", explainListen(err, "http.listen"))
		}
		b.log("broker").Warn("cannot serve metrics: the port is in use", "err", err)
		return nil
	}
	if b.config.HTTPTLS {
		keeper, err := keystore.Open(b.config.TLS(config.HTTPListener), func(err error) { b.doors.renewed(config.HTTPListener, err) })
		if err != nil {
			l.Close()
			return fmt.Errorf("http.tls: %w", err)
		}
		l = tls.NewListener(l, keeper.Config())
	}
	b.http = pageServer(askLogin(b.config.HTTPLogin, b.pages()), b.log("broker"))
	b.httpAddr = l.Addr()
	b.running.Go(func() {
		if err := b.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			b.log("broker").Error("HTTP server stopped", "err", err)
		}
	})
	return nil
}

const (
	// maxScrapes bounds concurrent scrapes. More indicate a misconfiguration or an attack.
	maxScrapes = 4
	// writeTimeout is how long a client may take to read a response, far more than Prometheus waits. Without it, a
	// client that does not read would hold one of the maxScrapes slots. Profiles add their own duration.
	writeTimeout = 30 * time.Second
	// idleTimeout is how long a connection may be idle: a few scrape intervals.
	idleTimeout = 5 * time.Minute
)

// pageServer returns an HTTP server with timeouts that bound how long any client can hold a connection.
func pageServer(pages http.Handler, to *slog.Logger) *http.Server {
	return &http.Server{
		Handler: pages, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, ErrorLog: log.New(pageLog{to}, "", 0),
	}
}

// pageLog routes the HTTP server's errors to the node's logger.
type pageLog struct{ to *slog.Logger }

func (p pageLog) Write(line []byte) (int, error) {
	level := slog.LevelWarn
	if bytes.Contains(line, []byte("TLS handshake error")) { // Any client can trigger this at will.
		level = slog.LevelDebug
	}
	p.to.Log(context.Background(), level, "HTTP request failed", "err", string(bytes.TrimSpace(line)))
	return len(line), nil
}

// askLogin requires HTTP basic authentication, except for /live and /ready.
func askLogin(want string, pages http.Handler) http.Handler {
	if want == "" {
		return pages
	}
	digest := func(text string) []byte {
		sum := sha256.Sum256([]byte(text))
		return sum[:]
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		if known := subtle.ConstantTimeCompare(digest(name+":"+password), digest(want)) == 1; !known && r.URL.Path != "/live" && r.URL.Path != "/ready" {
			w.Header().Set("WWW-Authenticate", `Basic realm="barnabas"`)
			http.Error(w, "authentication required", http.StatusUnauthorized)
			return
		}
		pages.ServeHTTP(w, r)
	})
}

// pages returns the HTTP handler. It avoids the default mux, on which any package can register handlers.
func (b *Broker) pages() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), b.Collector())
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes}))
	mux.HandleFunc("GET /live", b.answerLive)
	mux.HandleFunc("GET /ready", b.answerReady)
	mux.HandleFunc("GET /cluster", b.answerCluster())
	if b.config.HTTPPprof {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	}
	return mux
}

// notReady returns why the node is not ready, or "" if it is serving and has no offline partitions.
func (b *Broker) notReady() string {
	if why := b.stallReason(); why != "" {
		return why // The checks below would block.
	}
	if dir := b.disks.monitor.Load().blockedDir(1); dir != "" {
		return stalledMessage(dir)
	}
	if !b.ready.Load() {
		return "not ready"
	}
	if t := b.replicas.Load().Totals(); t.Offline > 0 {
		return fmt.Sprintf("%d of %d partitions are offline", t.Offline, t.Partitions)
	}
	return ""
}

func (b *Broker) answerLive(w http.ResponseWriter, _ *http.Request) {
	if why := b.stallReason(); why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	io.WriteString(w, "live\n")
}

func (b *Broker) answerReady(w http.ResponseWriter, _ *http.Request) {
	if why := b.notReady(); why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	io.WriteString(w, "ready\n")
	for _, d := range b.allDirs() { // Reads and deletions still work, so the node stays ready.
		if d.Refuses() {
			fmt.Fprintf(w, "%s is full: records are refused until there is space\n", d.Path())
		}
	}
}

// HTTPAddr is where metrics are served, nil if they are not.
func (b *Broker) HTTPAddr() net.Addr { return b.httpAddr }

func (b *Broker) stopHTTP(ctx context.Context) {
	if b.http != nil {
		b.http.Shutdown(ctx)
	}
}

// Collector returns the Prometheus collector for the node's metrics.
func (b *Broker) Collector() prometheus.Collector { return &collector{b} }
