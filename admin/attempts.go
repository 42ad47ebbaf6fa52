package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// minAttemptTimeout keeps a short deadline from being split into attempts that a healthy broker could not meet.
const minAttemptTimeout = 5 * time.Second

// attempt limits one attempt to a third of the remaining time. A connection that a NAT or firewall has dropped gives no
// error, so only a timeout replaces it while there is still time to retry.
func (c *Client) attempt(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if c.once || !ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, max(time.Until(end)/3, minAttemptTimeout))
}

// minTellingAttempt is the least time for which a broker must have been silent, before a timeout says more than an earlier failure.
const minTellingAttempt = time.Second

// wasCutShort reports whether an attempt has failed only because it began just before the end of its context.
func wasCutShort(ctx context.Context, began time.Time, err error) bool {
	isTimeout := errors.Is(err, context.DeadlineExceeded) && codeOf(err) == wire.None
	end, hasEnd := ctx.Deadline()
	return isTimeout && hasEnd && end.Sub(began) < minTellingAttempt
}

// retry calls f until it returns an error that is not retriable.
func (c *Client) retry(ctx context.Context, f func() error) error {
	if c.once {
		return f()
	}
	var earlier error
	return cluster.Retry(ctx, func() error {
		began := time.Now()
		err := f()
		if earlier != nil && wasCutShort(ctx, began, err) {
			return earlier
		}
		if cluster.Retriable(err) {
			remedy.Distrust(c.c)
		}
		earlier = err
		return err
	})
}

// errNotAsked marks a request that was not sent, because earlier calls had used up the time.
var errNotAsked = errors.New("no time was left for the request")

// newError returns a failure. It does not name a broker that was not asked.
func newError(node model.NodeID, of string, err error) *Error {
	if errors.Is(err, errNotAsked) {
		node = model.NoNode
	}
	return &Error{node, of, err}
}

// retryAttempts is retry for lookups, which are safe to abandon and repeat.
func (c *Client) retryAttempts(ctx context.Context, f func(context.Context) error) error {
	return c.retry(ctx, func() error {
		attempt, cancel := c.attempt(ctx)
		defer cancel()
		return f(attempt)
	})
}

// liveNodes returns the live brokers, and retries while no broker can be reached.
func (c *Client) liveNodes(ctx context.Context) (nodes []cluster.Node, err error) {
	err = c.retryAttempts(ctx, func(ctx context.Context) (err error) {
		nodes, err = c.c.Nodes(ctx)
		return err
	})
	return nodes, err
}

// lookUpTopic returns a topic's metadata, and retries while no broker can be reached. A broker's verdict on the topic is final.
func (c *Client) lookUpTopic(ctx context.Context, name string) (topic cluster.Topic, verdict error) {
	err := c.retryAttempts(ctx, func(ctx context.Context) error {
		topic, verdict = c.c.Topic(ctx, name)
		if code := codeOf(verdict); code == wire.None || code == wire.RebootstrapRequired {
			return verdict
		}
		return nil
	})
	if err != nil {
		return topic, err
	}
	return topic, verdict
}

// send makes one attempt at a request. A change may take all of the remaining time, because a broker can be slow,
// and a repeated change could report its own effect as an error, such as TOPIC_ALREADY_EXISTS. A probe finds a dead connection first.
func send[R wire.Response](ctx context.Context, c *Client, find func(context.Context) (cluster.Broker, error), req wire.Request) (none R, _ error) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return none, fmt.Errorf("%w: %w", errNotAsked, context.Cause(ctx))
	}

	attempt, cancel := c.attempt(ctx)
	defer cancel()
	b, err := find(attempt)
	switch {
	case err != nil:
		return none, err
	case c.prompt != nil:
		return cluster.Request[R](attempt, promptBroker{c, b}, req)
	case c.once:
		return cluster.Request[R](attempt, b, req)
	}

	if err := probe(attempt, b); err != nil {
		return none, err
	}
	if end, ok := ctx.Deadline(); ok && onlyReads(req.Key()) {
		ctx, cancel = context.WithTimeout(ctx, max(time.Until(end)/2, minReadTimeout))
		defer cancel()
	}
	return cluster.Request[R](ctx, b, req)
}

// probe returns an error if a broker cannot be reached. The request that follows reports any other failure.
func probe(ctx context.Context, b cluster.Broker) error {
	if _, err := b.Do(untraced{ctx}, wire.UpTo{Request: wire.NewApiVersionsRequest()}); cluster.Retriable(err) {
		return err
	}
	return nil
}

// minReadTimeout is the default of request.timeout.ms in Kafka's clients.
const minReadTimeout = 30 * time.Second

// onlyReads reports whether a request is safe to abandon and repeat.
func onlyReads(k wire.Key) bool {
	return k == wire.MetadataKey || k == wire.OffsetFetchKey || strings.HasPrefix(k.String(), "List") || strings.Contains(k.String(), "Describe")
}

// untraced hides a context's values, so that a probe does not appear in the caller's trace.
type untraced struct{ context.Context }

func (untraced) Value(any) any { return nil }
