// Package admin is a Kafka admin client for topics, configuration, groups, quotas, transactions and brokers. It
// routes each request to the right broker, and each error names the resource and the broker that returned it.
//
// A call for several resources can succeed in part. It then returns the successful results and an [Errors] with one
// entry per failure. Retriable errors, such as NOT_LEADER_OR_FOLLOWER, are retried until the context ends, or for
// one minute if it has no deadline.
package admin

// Most of this package's tests are in internal/test/client.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Cluster is what the client needs to reach a cluster. *cluster.Map implements it.
type Cluster interface {
	cluster.Cluster
	cluster.Broker // Sends to any reachable broker.
	cluster.Coordinators
	cluster.Nodes
}

// Client administers one cluster.
type Client struct {
	c    Cluster
	once bool
	// awaitsFailover exempts changes from once.
	awaitsFailover bool
}

// New returns a client. It does not need to be closed.
func New(c Cluster) *Client { return &Client{c: c} }

// Once returns a client that does not retry: an unreachable broker or an offline partition is an error immediately.
// Use it in interactive tools and in programs that poll.
func (c *Client) Once() *Client { return &Client{c: c.c, once: true} }

// OnceExceptFailover is like [Client.Once], but repeats a change across a controller failover while some broker is reachable.
func (c *Client) OnceExceptFailover() *Client {
	return &Client{c: c.c, once: true, awaitsFailover: true}
}

// Cluster returns the cluster that the client was created with.
func (c *Client) Cluster() Cluster { return c.c }

// retry calls f until it returns an error that is not retriable.
func (c *Client) retry(ctx context.Context, f func() error) error {
	if c.once {
		return f()
	}
	return cluster.Retry(ctx, func() error {
		err := f()
		if cluster.Retriable(err) {
			remedy.Distrust(c.c)
		}
		return err
	})
}

// Error is a failure for one resource.
type Error struct {
	// Node is the broker that was asked, or model.NoNode if any broker could have been.
	Node model.NodeID
	// Of is the resource that the error is about, such as "letters-3", "topic letters", "group castle".
	Of string
	// Err wraps a wire.ErrorCode if a broker rejected the request.
	Err error
}

// Error returns the resource, the broker and the cause.
func (e *Error) Error() string {
	if e.Node == model.NoNode {
		return fmt.Sprintf("admin: %s: %v", e.Of, e.Err)
	}
	return fmt.Sprintf("admin: %s: node %d: %v", e.Of, e.Node, e.Err)
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Errors are the failures of one call, in request order.
type Errors []*Error

// Error lists the first five failures.
func (e Errors) Error() string {
	const most = 5
	var lines []string
	for i, x := range e {
		if i == most {
			lines = append(lines, fmt.Sprintf("and %d more", len(e)-most))
			break
		}
		lines = append(lines, x.Error())
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns all failures, for errors.Is and errors.As.
func (e Errors) Unwrap() []error {
	all := make([]error, len(e))
	for i := range e {
		all[i] = e[i]
	}
	return all
}

// add appends an error unless the code is NONE.
func (e *Errors) add(node model.NodeID, of string, code int16, message *string) {
	if err := cluster.Refusal(code, message); err != nil {
		*e = append(*e, &Error{node, of, err})
	}
}

// orNil returns nil if there are no failures.
func (e Errors) orNil() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// defaultTimeout is the timeout of a call whose context has no deadline.
const defaultTimeout = time.Minute

func withDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

// requestTimeoutMs returns the timeout to put into a request, in milliseconds.
func requestTimeoutMs(ctx context.Context) int32 {
	end, ok := ctx.Deadline()
	if !ok {
		return int32(defaultTimeout.Milliseconds())
	}
	return int32(max(1, min(time.Until(end)*9/10, 10*time.Minute).Milliseconds()))
}

// sendWithRetry sends a request to the broker that find returns, and retries until the response has no retriable routing
// error or the time is up. It returns the last response. It calls forget when the cached broker may be wrong.
func sendWithRetry[R wire.Response](ctx context.Context, c *Client, of string, find func(context.Context) (cluster.Broker, error), forget func(), req wire.Request) (R, error) {
	var resp R
	var answered bool
	err := c.retry(ctx, func() error {
		r, err := send[R](ctx, c, find, req)
		if err != nil {
			if cluster.Retriable(err) { // A broker that is down cannot redirect the request.
				forget()
			}
			return err
		}
		resp, answered = r, true
		r.EachError(func(code wire.ErrorCode) {
			if remedy.For(code).Reroutes() {
				err = code
				forget()
			}
		})
		return err
	})
	if err != nil && !(answered && remedy.Of(err).Reroutes()) {
		return resp, &Error{model.NoNode, of, err}
	}
	return resp, nil
}

func codeOf(err error) wire.ErrorCode {
	code := wire.None
	errors.As(err, &code)
	return code
}

// sendToAny sends a request to any broker.
func sendToAny[R wire.Response](ctx context.Context, c *Client, of string, req wire.Request) (R, error) {
	return sendWithRetry[R](ctx, c, of, func(context.Context) (cluster.Broker, error) { return c.c, nil }, func() {}, req)
}

// sendToCoordinator sends a request to the coordinator of a group or transactional id.
func sendToCoordinator[R wire.Response](ctx context.Context, c *Client, kind cluster.CoordinatorKind, key, of string, req wire.Request) (R, error) {
	find := func(ctx context.Context) (cluster.Broker, error) { return c.c.Coordinator(ctx, kind, key) }
	return sendWithRetry[R](ctx, c, of, find, func() { c.c.ForgetCoordinator(kind, key) }, req)
}

// hasLeft reports whether a request failed because the broker has left the cluster.
func (c *Client) hasLeft(ctx context.Context, id model.NodeID, err error) bool {
	if c.once || !errors.Is(err, cluster.ErrNoBroker) {
		return false
	}
	nodes, err := c.c.Nodes(ctx)
	return err == nil && !slices.ContainsFunc(nodes, func(n cluster.Node) bool { return n.ID == id })
}

// sendToAll sends a request to all live brokers and calls each with the responses, ordered by broker id. If a
// broker fails meanwhile, it starts over, because the others have taken over its state.
func sendToAll[R wire.Response](ctx context.Context, c *Client, of string, req wire.Request, each func(model.NodeID, R)) error {
	nodes, err := c.liveNodes(ctx)
	if err != nil {
		return &Error{model.NoNode, of, err}
	}
	stale := func() {
		if !c.once {
			_, _ = c.c.Nodes(ctx) // Refreshes the broker list, so that a dead broker is not retried.
		}
	}
	var failed Errors
	responses := map[model.NodeID]R{}
	for _, n := range nodes {
		find := func(ctx context.Context) (cluster.Broker, error) { return c.c.Node(ctx, n.ID) }
		switch resp, err := sendWithRetry[R](ctx, c, of, find, stale, req); {
		case err == nil:
			responses[n.ID] = resp
		case c.hasLeft(ctx, n.ID, err):
			return sendToAll(ctx, c, of, req, each)
		default:
			failed = append(failed, &Error{n.ID, of, errors.Unwrap(err)})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(responses)) {
		each(id, responses[id])
	}
	return failed.orNil()
}

func sendToNodes[R wire.Response](ctx context.Context, c *Client, ids []model.NodeID, of string, req wire.Request, each func(model.NodeID, R)) error {
	var failed Errors
	for _, id := range ids {
		find := func(ctx context.Context) (cluster.Broker, error) { return c.c.Node(ctx, id) }
		resp, err := sendWithRetry[R](ctx, c, of, find, func() {}, req)
		if err != nil {
			failed = append(failed, &Error{id, of, errors.Unwrap(err)})
			continue
		}
		each(id, resp)
	}
	return failed.orNil()
}
