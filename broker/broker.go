// Package broker runs a broker inside a program: the one that `barnabas serve` runs,
// for any Kafka client, with the program's logger and metrics.
//
//	b, err := broker.Start(ctx, broker.Options{Dir: "/var/lib/letters", Listen: "127.0.0.1:9092"})
//	…
//	err = b.Close()
//
// Tests find the shorter way in package barnabastest.
package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	node "github.com/barnabas-log/barnabas/internal/broker"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Options say how a broker runs. The zero value is a broker on a free port of this
// machine that keeps its data in memory.
type Options struct {
	// Dir is the data directory. If it is empty, all is in memory, and gone with Close:
	// that is for tests.
	Dir string
	// Listen is the address for clients, HOST:PORT; empty is a free port of 127.0.0.1.
	Listen string
	// Listener takes the place of Listen. The broker closes it.
	Listener net.Listener
	// Private opens no port: the program alone reaches the broker, by Dial or DialContext,
	// over pipes in memory.
	Private bool
	// Join names nodes, HOST:PORT, whose cluster the broker joins; without it, it is a
	// cluster of its own.
	Join []string
	// Settings are further settings, by the names of docs/configuration.md, such as
	// "num.partitions". Times and sizes may have units: 7d, 64MiB.
	Settings map[string]string
	// Log is told what the broker has to say; nil is nobody. The setting log.level says
	// how much it hears.
	Log *slog.Logger
}

// Broker is a broker that runs.
type Broker struct {
	node  *node.Broker
	pipes *pipes // Nil if it has a port.
	stop  func() error
}

// Start starts a broker, and returns when it answers clients. When ctx ends before
// that, the start is given up; later it means nothing.
func Start(ctx context.Context, o Options) (_ *Broker, err error) {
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
	to := node.Options{Config: cfg, FS: vfs.OS{}, Log: o.Log, Now: time.Now, GiveUp: ctx.Done()}
	if o.Dir == "" {
		to.FS = memory{vfs.NewMem()}
	}
	if o.Private {
		b.pipes = newPipes()
		o.Listener = b.pipes
	}
	if o.Listener != nil {
		to.Listen = func(string, string) (net.Listener, error) { return o.Listener, nil }
	}
	if b.node, err = node.Start(to); err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	b.stop = sync.OnceValue(b.node.Stop)
	return b, nil
}

// load makes the configuration; what is given twice is a mistake.
func (o *Options) load() (*config.Broker, error) {
	flags := map[string]string{"http.listen": ""}
	for name, value := range o.Settings {
		switch name {
		case "log.dirs", "log.dir", "listeners", "cluster.join":
			return nil, fmt.Errorf("broker: %s is an option of its own, and no setting here", name)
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
	switch {
	case o.Private && (o.Listen != "" || o.Listener != nil), o.Listen != "" && o.Listener != nil:
		return nil, errors.New("broker: only one of Listen, Listener and Private can be")
	case o.Private && len(o.Join) > 0:
		return nil, errors.New("broker: a node that others cannot reach is no part of a cluster")
	case o.Listener != nil:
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

// Address is where clients reach the broker, HOST:PORT.
func (b *Broker) Address() string { return b.node.Bound()[0].Addr.String() }

// DialContext opens a connection to the broker, whatever the address: clients that know
// only it take this in place of a [net.Dialer]'s.
func (b *Broker) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	if b.pipes != nil {
		return b.pipes.dial(ctx)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", b.Address())
}

// Dial is DialContext as this module's client takes it:
//
//	cl, err := barnabas.Dial(ctx, b.Address(), barnabas.Dialer(b.Dial))
func (b *Broker) Dial(ctx context.Context, address string) (net.Conn, error) {
	return b.DialContext(ctx, "tcp", address)
}

// Metrics are the broker's metrics, for a registry: docs/operating/metrics.md says what
// they mean.
func (b *Broker) Metrics() prometheus.Collector { return b.node.Collector() }

// Failed receives an error when the broker cannot go on, because of its disk: all that
// is left then is to end the program, or to Close it.
func (b *Broker) Failed() <-chan error { return b.node.Fatal() }

// Close ends the broker: clients get the answers that they are owed, and all is on disk.
// It leaves no goroutine behind.
func (b *Broker) Close() error { return b.stop() }
