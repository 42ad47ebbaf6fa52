package admin

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/silence"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Once returns a client that does not retry: an unreachable broker or an offline partition is an error immediately.
// Use it in interactive tools and in programs that poll.
func (c *Client) Once() *Client {
	once := *c
	once.once, once.awaitsFailover = true, false
	return &once
}

// OnceExceptFailover is like [Client.Once], but repeats a change across a controller failover while some broker is reachable.
func (c *Client) OnceExceptFailover() *Client {
	once := c.Once()
	once.awaitsFailover = true
	return once
}

// Prompt is like [Client.Once], but also waits no longer than limit for each response, and does not ask a broker again that has been
// silent for that long. So a silent broker costs a sequence of calls that time once, and leaves the rest to the others. Use a new one for
// each page or poll, and only for reads.
func (c *Client) Prompt(limit time.Duration) *Client {
	prompt := c.Once()
	prompt.prompt = new(silence.NewWatcher(silence.Limits{Silence: limit, Response: limit}))
	return prompt
}

// Strict returns a client that also reports what it only suspects. If a node is down, and the brokers do not tell the caller whether a
// coordinator has no leader, [Client.Groups] and [Client.FindTransactions] return their lists beside an error that wraps [ErrIncomplete].
// The error for a coordinator that is not available names the offline nodes, which takes one or two more requests.
func (c *Client) Strict() *Client {
	strict := *c
	strict.isStrict, strict.isUnchecked = true, false
	return &strict
}

// Unchecked returns a client that lists groups and transactions as Kafka's Java client does: if a coordinator is not available, its
// entries are missing without an error. It is for callers that must behave as Kafka's tools, or that check the coordinators themselves.
func (c *Client) Unchecked() *Client {
	unchecked := *c
	unchecked.isUnchecked = true
	return &unchecked
}

// promptBroker applies the limit of [Client.Prompt] to one broker.
type promptBroker struct {
	client *Client
	broker cluster.Broker
}

func (p promptBroker) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	opener, canOpen := p.client.c.(cluster.Opener)
	if isAnyBroker := p.client.nodeOf(p.broker) == model.NoNode; isAnyBroker || !canOpen {
		return p.client.prompt.Limit(ctx, p.broker, req)
	}
	return p.client.prompt.Watch(ctx, p.broker, func() (silence.Conn, error) { return opener.Open(p.broker) }, req)
}
