// Package silence tells a broker that responds to nothing from one that is slow, so that a read waits for it only once. It does not
// know how requests are routed, or what they are about.
//
// Its tests are in internal/ops/reading/snapshot.
package silence

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/wire"
)

// Broker handles requests, as a cluster.Broker does.
type Broker interface {
	// Do returns the broker's response, or the cause of ctx when that ends.
	Do(ctx context.Context, req wire.Request) (wire.Response, error)
}

// Conn is a Broker that must be closed.
type Conn interface {
	Broker
	// Close ends the connection.
	Close() error
}

// Limits are the waits of a [Watcher].
type Limits struct {
	// Silence is the wait for a broker that responds to nothing. It is not asked again, so it costs a read this time once.
	Silence time.Duration
	// Response is the wait for any one response. A broker that is not silent may be waiting for the controller, or for a disk.
	Response time.Duration
}

// Watcher applies limits to the requests of one read. It is safe for concurrent use.
type Watcher struct {
	limits   Limits
	silences *silences
}

// NewWatcher returns a watcher that has found no silent broker yet.
func NewWatcher(limits Limits) Watcher { return Watcher{limits, new(silences)} }

// Within returns a watcher that also keeps further limits. Both know the same brokers to be silent.
func (w Watcher) Within(l Limits) Watcher {
	w.limits = Limits{Silence: min(l.Silence, w.limits.Silence), Response: min(l.Response, w.limits.Response)}
	return w
}

// Limits returns the watcher's limits.
func (w Watcher) Limits() Limits { return w.limits }

// HasFoundAny reports whether a broker has been silent.
func (w Watcher) HasFoundAny() bool { return w.silences.hasAny() }

// Limit sends a request to any broker, and waits no longer than for one response.
func (w Watcher) Limit(ctx context.Context, b Broker, req wire.Request) (wire.Response, error) {
	ctx, cancel := w.limitResponse(ctx)
	defer cancel()
	return b.Do(ctx, req)
}

func (w Watcher) limitResponse(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, w.limits.Response, noResponseWithin(w.limits.Response))
}

func noResponseWithin(limit time.Duration) error {
	return fmt.Errorf("no response within %s: %w", limit, context.DeadlineExceeded)
}

// errResponded ends the probe of a broker whose response has arrived after all.
var errResponded = errors.New("the broker has responded")

// Watch is like [Watcher.Limit] for a particular broker, and also finds out whether that is silent. This takes no request unless the
// response is slow. open returns a new connection to the same broker.
func (w Watcher) Watch(ctx context.Context, b Broker, open func() (Conn, error), req wire.Request) (wire.Response, error) {
	known := w.silences.of(ctx, b, w.limits.Silence)
	if known.Err() != nil {
		return nil, context.Cause(known)
	}
	ctx, cancel := w.limitResponse(ctx)
	defer cancel()
	asking, end := context.WithCancelCause(ctx)
	stopFollowing := context.AfterFunc(known, func() { end(context.Cause(known)) })
	defer stopFollowing()

	var probing sync.WaitGroup
	probing.Go(func() {
		if w.isSilent(asking, open) {
			known.declare(w.limits.Silence)
		}
	})
	resp, err := b.Do(expiring{asking}, req)
	if err == nil {
		end(errResponded)
	}
	end(nil)
	probing.Wait()

	if err != nil && known.Err() != nil {
		return nil, context.Cause(known)
	}
	return resp, err
}

// isSilent runs beside a request. If that is slow, it sends a probe on a new connection, where no request is ahead of it.
func (w Watcher) isSilent(ctx context.Context, open func() (Conn, error)) bool {
	limit := w.limits.Silence
	delay := limit / 3
	if !backoff.Sleep(ctx, delay) {
		return false
	}
	c, err := open()
	if err != nil {
		return false
	}
	defer c.Close()

	began := time.Now()
	probing, cancel := context.WithTimeout(ctx, limit-delay)
	defer cancel()
	_, err = c.Do(probing, wire.UpTo{Request: wire.NewApiVersionsRequest()})
	isUnanswered := err != nil && backoff.HasEnded(probing) && !errors.Is(context.Cause(ctx), errResponded)

	// Many callers have a deadline of their own, which ends the probe just before the limit.
	return isUnanswered && time.Since(began) > delay
}

// expiring reports a cancellation for silence as a missed deadline. A connection then closes, and no later request waits behind this one.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return e.Context.Err()
}
