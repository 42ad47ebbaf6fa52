package rules

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/faults/proxy"
	"github.com/barnabas-log/barnabas/wire"
)

// connection applies the rules to one connection of a client.
type connection struct {
	rules     *Set
	node      int
	topicName func(wire.UUID) string
	// fetched and shared are the partitions of the fetch session and of the share session, which incremental requests omit.
	fetched, shared topics
	// sessionCut means that a rule has taken partitions out of the broker's share session.
	sessionCut bool
}

// Handler returns the handler for a new connection to a node. topicName returns "" for an unknown id.
func (s *Set) Handler(node int, topicName func(wire.UUID) string) proxy.Handler {
	return (&connection{rules: s, node: node, topicName: topicName, fetched: topics{}, shared: topics{}}).handle
}

func (n *connection) handle(h wire.RequestHeader, q wire.Request) (plan proxy.Plan) {
	i := slices.IndexFunc(apis(), func(a api) bool { return a.key == h.Key })
	if i < 0 {
		return plan
	}
	c := n.describe(apis()[i], h, q)
	if fetch, ok := q.(*wire.ShareFetchRequest); ok && n.sessionCut {
		c.restoreShareSession(fetch)
		plan.Changed, n.sessionCut = true, false
	}
	plan.Intercept = c.intercept
	if c.failsInResponse {
		return plan
	}
	rule := n.rules.take(Fail, c)
	if rule == nil {
		return plan
	}
	f := failure{c, rule}
	plan.Changed, plan.Withhold = true, !f.strip(q)
	switch {
	case !proxy.HasResponse(q):
		plan.Hangup = true // This is how Kafka reports an error with acks=0.
	case plan.Withhold:
		plan.Response = q.NewResponse()
		f.report(plan.Response)
	default:
		c.failed = rule
	}
	return plan
}

var errLost = errors.New("rules: the response is lost")

// intercept applies the rules that are active when the broker responds.
func (c *call) intercept(ctx context.Context, r *proxy.Response) error {
	c.addTopicsOf(r.Body)
	if c.failsInResponse {
		c.failed = c.rules.take(Fail, c)
	}
	// A request that failed, for example on a stale leader, has not taken effect, and must not use up a rule that promises this.
	succeeded := c.failed == nil
	r.Body.EachError(func(e wire.ErrorCode) { succeeded = succeeded && e == wire.None })
	if succeeded {
		if c.rules.take(Lose, c) != nil {
			return errLost
		}
		c.failed = c.rules.take(FailAfterHandling, c)
	}
	if c.failed != nil {
		failure{c, c.failed}.report(r.Body)
		r.Changed = true
	}
	if rule := c.rules.take(Delay, c); rule != nil {
		select {
		case <-time.After(time.Until(r.Arrived.Add(rule.Delay))): // The delays of pipelined responses overlap.
		case <-rule.removed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
