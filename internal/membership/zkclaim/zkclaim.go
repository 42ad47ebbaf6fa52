// Package zkclaim keeps brokers that were configured for the same ZooKeeper from starting as separate single-node clusters.
// It stores no cluster metadata there.
//
// Persistent znodes have the id of the first broker, or its address if it has no id, so others are rejected even while that one is
// down. An ephemeral znode covers brokers that have the same configuration, such as the replicas of a compose service.
package zkclaim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

const (
	// startTimeout leaves time for a ZooKeeper that starts together with the broker.
	startTimeout = time.Minute
	// sessionTimeout is the minimum of a ZooKeeper with the usual tick of two seconds.
	sessionTimeout = 4 * time.Second
	// expiryTimeout is how long the znode of a killed process may remain: three of ZooKeeper's default ticks, and a margin.
	expiryTimeout = 12 * time.Second
	checkInterval = 500 * time.Millisecond
	// maxResponseBytes is ZooKeeper's own default limit.
	maxResponseBytes = 1 << 20
)

var (
	errShared = errors.New("several brokers share this ZooKeeper")
	errHeld   = errors.New("another session holds the znode")
)

// Options describe a broker and its ZooKeeper.
type Options struct {
	Connect string // zookeeper.connect: HOST:PORT, comma-separated, and an optional chroot path.
	Node    int32
	Address string // Identifies a broker that has no configured id. It may be empty.
	HasRun  bool   // The broker has run on its data directory before, so another address means that the user has changed it.
	Prefix  string // The prefix of the environment variables that errors name.
	Log     *slog.Logger
}

// Hold returns once this broker is known to be the only one, and keeps checking until release is called. If another broker
// turns up later, conflict receives an error.
//
// It does not wait for a ZooKeeper on localhost that is not running. Testcontainers configures that address, and expects the
// image to contain the server.
func Hold(ctx context.Context, o Options) (conflict <-chan error, release func(), err error) {
	servers, chroot, _ := strings.Cut(strings.ReplaceAll(o.Connect, " ", ""), "/")
	c := &claim{Options: o, servers: zk.FormatServers(strings.Split(servers, ",")), root: path.Join("/", chroot)}
	if c.isLocalAndDown() {
		o.Log.Warn("no ZooKeeper runs on localhost: other brokers are detected only once it does", "zookeeper.connect", o.Connect)
	} else if err := c.acquire(ctx, time.Now().Add(startTimeout)); err != nil {
		c.disconnect()
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // The claim must outlast the broker's shutdown.
	found := make(chan error, 1)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer c.disconnect()
		for ctx.Err() == nil {
			if err := c.check(ctx); errors.Is(err, errShared) {
				found <- err
				return
			}
			backoff.Sleep(ctx, checkInterval)
		}
	})
	return found, func() { cancel(); watcher.Wait() }, nil
}

type claim struct {
	Options
	servers []string
	root    string
	conn    *zk.Conn // Nil after a failure, so that host names are resolved again.
	// holder is the other session that has had the ephemeral znode since heldSince.
	holder    int64
	heldSince time.Time
}

func (c *claim) isLocalAndDown() bool {
	host, _, _ := net.SplitHostPort(c.servers[0])
	if len(c.servers) > 1 || host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return false
	}
	conn, err := net.DialTimeout("tcp", c.servers[0], sessionTimeout)
	if err == nil {
		conn.Close()
	}
	return err != nil
}

func (c *claim) acquire(ctx context.Context, deadline time.Time) error {
	for first := true; ; first = false {
		switch err := c.check(ctx); {
		case err == nil || errors.Is(err, errShared):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(deadline):
			return fmt.Errorf("cannot check ZooKeeper at %s for other brokers: %w: start it, or remove %sZOOKEEPER_CONNECT to run a single broker",
				c.Connect, err, c.Prefix)
		case first:
			c.Log.Info("waiting for ZooKeeper", "zookeeper.connect", c.Connect, "reason", err)
		}
		backoff.Sleep(ctx, checkInterval)
	}
}

// check connects if necessary, and registers the broker.
func (c *claim) check(ctx context.Context) (err error) {
	if c.conn == nil {
		logger := slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
		if c.conn, _, err = zk.Connect(c.servers, sessionTimeout, zk.WithLogger(logger), zk.WithMaxBufferSize(maxResponseBytes)); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, c.conn.Close)() // The library's calls take no context.
	if err = c.register(); err != nil && !errors.Is(err, errHeld) {
		c.disconnect()
	}
	return err
}

func (c *claim) disconnect() {
	if c.conn != nil {
		c.conn.Close()
	}
	c.conn, c.holder = nil, 0 // A ZooKeeper that restarts gives each session its full timeout again.
}

func (c *claim) register() error {
	kafkas, _, err := c.conn.Children(path.Join(c.root, "brokers/ids"))
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return err
	}
	if len(kafkas) > 0 {
		return c.sharedWith("Apache Kafka broker " + kafkas[0])
	}
	id := fmt.Sprint(c.Node)
	first, _, err := c.ensure(path.Join(c.root, "barnabas"), id, zk.FlagPersistent)
	if err != nil {
		return err
	}
	if first != id {
		return c.sharedWith("broker " + first)
	}
	if c.Address != "" {
		if first, _, err = c.ensure(path.Join(c.root, "barnabas/address"), c.Address, zk.FlagPersistent); err != nil {
			return err
		}
		if first != c.Address && !c.HasRun {
			return c.sharedWith("the broker " + first)
		}
	}
	_, session, err := c.ensure(path.Join(c.root, "barnabas/running"), id, zk.FlagEphemeral)
	switch {
	case err != nil || session == c.conn.SessionID():
		return err
	case session != c.holder:
		c.holder, c.heldSince = session, time.Now()
	case time.Since(c.heldSince) > expiryTimeout:
		return c.sharedWith("another running broker")
	}
	return errHeld
}

// ensure creates a znode and its parents unless they exist. It returns the znode's data and the session that owns it.
func (c *claim) ensure(znode, data string, flags int32) (string, int64, error) {
	stored, stat, err := c.conn.Get(znode)
	if errors.Is(err, zk.ErrNoNode) && znode != "/" {
		if _, _, err = c.ensure(path.Dir(znode), "", zk.FlagPersistent); err == nil {
			_, err = c.conn.Create(znode, []byte(data), flags, zk.WorldACL(zk.PermAll))
		}
		if err == nil || errors.Is(err, zk.ErrNodeExists) {
			stored, stat, err = c.conn.Get(znode)
		}
	}
	if err != nil {
		return "", 0, err
	}
	return string(stored), stat.EphemeralOwner, nil
}

func (c *claim) sharedWith(other string) error {
	return fmt.Errorf("%w: %s has registered at %s, and this broker would become a separate cluster. To form one cluster, set on each "+
		"broker a unique %[4]sNODE_ID, %[4]sPROCESS_ROLES=broker,controller, %[4]sCONTROLLER_LISTENER_NAMES=CONTROLLER and "+
		"%[4]sCONTROLLER_QUORUM_VOTERS=ID@HOST:PORT,..., add CONTROLLER to %[4]sLISTENERS and %[4]sLISTENER_SECURITY_PROTOCOL_MAP, "+
		"and start with new volumes. To run this broker alone, remove %[4]sZOOKEEPER_CONNECT", errShared, other, c.Connect, c.Prefix)
}
