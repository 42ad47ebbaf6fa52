package admin

import (
	"context"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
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
	attempt, cancel := c.attempt(ctx)
	defer cancel()
	b, err := find(attempt)
	switch {
	case err != nil:
		return none, err
	case c.once:
		return cluster.Ask[R](attempt, b, req)
	}
	if _, err := b.Do(untraced{attempt}, wire.UpTo{Request: wire.NewApiVersionsRequest()}); cluster.Retriable(err) {
		return none, err
	}
	if end, ok := ctx.Deadline(); ok && onlyReads(req.Key()) {
		ctx, cancel = context.WithTimeout(ctx, max(time.Until(end)/2, minReadTimeout))
		defer cancel()
	}
	return cluster.Ask[R](ctx, b, req)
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
