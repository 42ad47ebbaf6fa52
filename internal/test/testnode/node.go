// Package testnode starts whole nodes in the process of a test, and stops them when the test ends. The caller only chooses settings.
//
// It links neither the console nor a driver of object stores, so that an edit of those does not repeat every test that starts a node.
// A test that needs the console passes it in.
//
// Its tests are those that use it.
package testnode

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/broker"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/node/frontend"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
)

// smallInternalTopics spare each test the 50 partitions that an internal topic has by default.
func smallInternalTopics() []string {
	return []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"}
}

// Options configure a node on sockets.
type Options struct {
	// Settings are broker settings, as key=value. They take precedence over the defaults: free ports on loopback for Kafka's protocol
	// and for HTTP, a temporary directory, small internal topics, and no delays for rebalances, syncs and handovers.
	Settings []string
	// NewFrontend is that of [broker.Options]. By default, the node has no console.
	NewFrontend func(frontend.Node) frontend.Frontend
	// FS is the node's disk; nil is that of the machine.
	FS vfs.FS
	// Now is the node's clock; nil is that of the machine.
	Now func() time.Time
}

// Node is a node that listens on loopback. If the test fails, it prints the node's log.
type Node struct {
	*broker.Broker
	// Config is the configuration with which the node has started.
	Config *config.Broker

	t         testing.TB
	options   broker.Options
	log       lockedLog
	isRunning bool
}

// Start returns a node that serves clients.
func Start(t testing.TB, o Options) *Node {
	t.Helper()
	defaults := []string{
		"listeners=PLAINTEXT://127.0.0.1:0", "http.listen=127.0.0.1:0", "log.dirs=" + t.TempDir(),
		"durability=os", "controlled.shutdown.enable=false", "group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0",
	}
	cfg, _, err := config.Load(config.Sources{Options: slices.Concat(defaults, smallInternalTopics(), o.Settings)})
	if err != nil {
		t.Fatal(err)
	}
	if o.NewFrontend == nil {
		o.NewFrontend = nodeweb.New
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Now == nil {
		o.Now = time.Now
	}

	n := &Node{Config: cfg, t: t}
	n.options = broker.Options{Config: cfg, FS: o.FS, Now: o.Now, NewFrontend: o.NewFrontend, Log: slog.New(slog.NewTextHandler(&n.log, nil))}
	n.Restart()
	t.Cleanup(func() {
		n.Stop()
		if t.Failed() {
			t.Logf("log of node %d:\n%s", n.NodeID(), n.Log())
		}
	})
	return n
}

// Stop shuts the node down, unless it is down already.
func (n *Node) Stop() {
	n.t.Helper()
	if !n.isRunning {
		return
	}
	n.isRunning = false
	if err := n.Broker.Stop(); err != nil {
		n.t.Errorf("stop node %d: %v", n.NodeID(), err)
	}
}

// Restart starts the node with its settings and its disk, after a Stop if it is running. The node gets new ports.
func (n *Node) Restart() {
	n.t.Helper()
	n.Stop()
	b, err := broker.Start(n.options)
	if err != nil {
		n.t.Fatalf("%v\n%s", err, n.Log())
	}
	n.Broker, n.isRunning = b, true
}

// Address returns the HOST:PORT of the first listener.
func (n *Node) Address() string { return n.Bound()[0].Addr.String() }

// URL returns the address of the HTTP listener, for requests without TLS.
func (n *Node) URL() string { return fmt.Sprint("http://", n.HTTPAddr()) }

// Log returns all that the node has logged.
func (n *Node) Log() string {
	n.log.mu.Lock()
	defer n.log.mu.Unlock()
	return n.log.text.String()
}

type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}
