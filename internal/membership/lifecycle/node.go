// Package lifecycle makes a node a member of its cluster and keeps it one, like Kafka's BrokerLifecycleManager. It does
// not serve clients or decide anything for the controller.
//
// A node with an empty data directory first obtains an identity, by bootstrapping a cluster or joining one: see
// [Identify]. A broker in a multi-node cluster then registers with the active controller and starts out fenced. It is
// unfenced once its heartbeats show that it has applied its registration. At shutdown it waits until it leads no
// partitions. A single node does all of this locally.
package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/discovery"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/internal/security/nodeauth"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Options configure the parts of this package that run before the node has an identity, and a [Member].
type Options struct {
	Config *config.Broker
	FS     vfs.FS
	Log    *slog.Logger
	Now    func() time.Time
	// Listen opens the temporary listener of a node that bootstraps a cluster.
	Listen func(network, address string) (net.Listener, error)
	// Closing Abort ends a startup that is waiting for other nodes. It may be nil.
	Abort <-chan struct{}

	LocalAddress *discovery.LocalAddress
	Discovery    *Discovery
	Dialer       *interbroker.Dialer
	Auth         *nodeauth.Auth
}

// node has the methods that need no identity, metadata or open listeners.
type node struct{ Options }

const (
	// attemptTimeout is the timeout for one attempt to reach other nodes. Attempts are retried.
	attemptTimeout = 10 * time.Second
	// firstWaitLog is the delay before startup first logs that it is waiting for other nodes, and waitLogInterval is
	// the interval after that.
	firstWaitLog, waitLogInterval = 2 * time.Second, 10 * time.Second
)

// ErrAborted means that [Options.Abort] aborted the startup.
var ErrAborted = errors.New("stopped while waiting for other nodes")

// abortable returns a context that [Options.Abort] cancels, for startup steps that wait for other nodes.
func (n *node) abortable(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-n.Abort:
			cancel(ErrAborted)
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// retryUntilDone retries until try succeeds, is rejected permanently, or ctx ends. It periodically logs what it is
// waiting for.
func (n *node) retryUntilDone(ctx context.Context, what string, try func(context.Context) error) error {
	var inUseSince time.Time // Since when the controller has been saying that the node id is in use.
	for logged := n.Now().Add(firstWaitLog - waitLogInterval); ; {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := try(attempt)
		cancel()
		// A new controller gives the old incarnation a whole session, so time spent waiting for one does not count.
		if !errors.Is(err, errIDInUse) {
			inUseSince = time.Time{}
		} else if inUseSince.IsZero() {
			inUseSince = n.Now()
		}
		mayExpire := !inUseSince.IsZero() && n.Now().Sub(inUseSince) < 2*n.Config.Cluster.SessionTimeout
		if err == nil || errors.Is(err, errRejected) && !mayExpire {
			return err
		}
		n.LocalAddress.Forget()
		if now := n.Now(); now.Sub(logged) >= waitLogInterval {
			logged = now
			n.Log.Warn("waiting for "+what, "err", err)
		}
		if backoff.Sleep(ctx, interbroker.RetryBackoff); ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// advertisedAddress returns the address at which other nodes reach a listener, which need not be open yet.
func advertisedAddress(c *config.Broker, local *discovery.LocalAddress, l config.Listener) string {
	for _, a := range slices.Concat(c.Advertised, c.AdvertisedNodes) {
		if a.Name == l.Name {
			return a.Address()
		}
	}
	if ip := net.ParseIP(l.Host); l.Host == "" || ip != nil && ip.IsUnspecified() {
		l.Host = local.Host()
	}
	return l.Address()
}

// ownAddress returns the advertised address of the inter-broker listener.
func (n *node) ownAddress() string {
	return advertisedAddress(n.Config, n.LocalAddress, n.Config.NodeDoor())
}
