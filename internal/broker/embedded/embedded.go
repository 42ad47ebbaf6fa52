// Package embedded runs a node inside another program, for the public packages broker and barnabastest. They pass in the parts in which
// they differ, so it links neither the console nor a driver of object stores.
//
// Its tests are those of the two packages.
package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	node "github.com/barnabas-log/barnabas/internal/broker"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/memlisten"
	"github.com/barnabas-log/barnabas/internal/node/frontend"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Options are documented in the public package broker, which converts its own type to this one.
type Options struct {
	Dir      string
	Listen   string
	Listener net.Listener
	Private  bool
	Join     []string
	Settings map[string]string
	Log      *slog.Logger
}

// Broker is a running broker.
type Broker struct {
	// The node is reached only through functions. A field of its type would make the compiler instantiate all generic types
	// inside it again, in each package that uses a Broker.
	address   func() string
	collector func() prometheus.Collector
	failed    <-chan error
	stop      func() error
	pipes     *memlisten.Listener // Nil unless the broker is private.
	// stopsWithCluster says that the whole cluster is stopping, so that no node could take over.
	stopsWithCluster atomic.Bool
}

// Start starts a broker and returns when it serves clients. ctx cancels only the start. The last arguments are those of
// [node.Options].
func Start(ctx context.Context, o Options, newFrontend func(frontend.Node) frontend.Frontend, drivers objstore.Drivers) (_ *Broker, err error) {
	defer func() {
		if err != nil && o.Listener != nil {
			o.Listener.Close()
		}
	}()
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	cfg, err := o.load()
	if err != nil {
		return nil, err
	}
	b := new(Broker)
	nodeOptions := node.Options{Config: cfg, FS: vfs.OS{}, Log: o.Log, Now: time.Now, Abort: ctx.Done(), IsEmbedded: !o.Private}
	nodeOptions.NewFrontend, nodeOptions.StoreDrivers = newFrontend, drivers
	if o.Dir == "" {
		nodeOptions.FS = NewMemoryFS()
	}
	if o.Private {
		b.pipes = memlisten.New(pipeAddress)
		o.Listener = b.pipes
	}
	if o.Listener != nil {
		nodeOptions.Listen = func(string, string) (net.Listener, error) { return o.Listener, nil }
	}
	n, err := node.Start(nodeOptions)
	if err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	b.address = func() string { return n.Bound()[0].Addr.String() }
	b.collector, b.failed = n.Collector, n.Fatal()
	b.stop = sync.OnceValue(func() error {
		if b.stopsWithCluster.Load() {
			return n.StopWithoutHandover()
		}
		return n.Stop()
	})
	return b, nil
}

// load builds the configuration, and rejects a setting that is given twice.
func (o *Options) load() (*config.Broker, error) {
	flags := map[string]string{"http.listen": ""}
	for name, value := range o.Settings {
		switch name {
		case "log.dirs", "log.dir", "listeners", "cluster.join":
			return nil, fmt.Errorf("broker: %s cannot be given in Settings: use the field Dir, Listen or Join of Options", name)
		}
		flags[name] = value
	}
	flags["log.dirs"] = o.Dir
	if o.Dir == "" {
		flags["log.dirs"] = "/memory"
	}
	if len(o.Join) > 0 {
		flags["cluster.join"] = strings.Join(o.Join, ",")
	}
	listen := o.Listen
	hasAddress, hasListener := o.Listen != "", o.Listener != nil
	opensSocket := hasAddress || hasListener
	switch {
	case o.Private && opensSocket, hasAddress && hasListener:
		return nil, errors.New("broker: set only one of Listen, Listener and Private")
	case o.Private && len(o.Join) > 0:
		return nil, errors.New("broker: a Private broker cannot join a cluster, because other nodes cannot reach it")
	case hasListener:
		listen = o.Listener.Addr().String()
	case listen == "":
		listen = "127.0.0.1:0"
	}
	cfg, warnings, err := config.Load(config.Sources{Flags: flags, Listen: listen})
	if err != nil {
		return nil, fmt.Errorf("broker: %w", err)
	}
	for _, w := range warnings {
		o.Log.Warn(w)
	}
	return cfg, nil
}

// Address returns the HOST:PORT for clients.
func (b *Broker) Address() string { return b.address() }

// Dial connects to the broker.
func (b *Broker) Dial(ctx context.Context) (net.Conn, error) {
	if b.pipes != nil {
		return dialPipe(ctx, b.pipes)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", b.Address())
}

// Metrics returns a collector for the node's metrics.
func (b *Broker) Metrics() prometheus.Collector { return b.collector() }

// Failed is [node.Broker.Fatal].
func (b *Broker) Failed() <-chan error { return b.failed }

// Close stops the broker. Later calls return the same result.
func (b *Broker) Close() error { return b.stop() }

// CloseCluster closes all brokers of a cluster at once, and moves no leaderships.
func CloseCluster(all ...*Broker) error {
	errs := make([]error, len(all))
	var closing sync.WaitGroup
	for i, b := range all {
		b.stopsWithCluster.Store(true)
		closing.Go(func() { errs[i] = b.Close() })
	}
	closing.Wait()
	return errors.Join(errs...)
}
