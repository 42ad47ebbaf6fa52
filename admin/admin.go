// Package admin changes and describes a Kafka cluster: topics, settings, groups, quotas,
// transactions, nodes. It knows whom to ask for what, and says of each error what it is about and
// who answered so. It never knows how brokers are dialled.
//
// A function that is about several things does what it can: the error is then [Errors], with one
// for each that failed, and the rest is done or found. Answers that may change soon, such as one
// from a broker that leads no more, are asked for again while the context allows, at most a
// minute where it has no deadline.
package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Cluster is what administration needs of one. A *cluster.Map has it.
type Cluster interface {
	cluster.Cluster
	cluster.Broker // Any that answers.
	cluster.Coordinators
	cluster.Nodes
}

// Client administers one cluster.
type Client struct {
	c    Cluster
	once bool
}

// New returns a client. It holds nothing that would have to be closed.
func New(c Cluster) *Client { return &Client{c: c} }

// Once returns a client that asks nobody twice: what may pass, such as a broker that does not answer,
// or a partition without a leader, is an error at once. It is for people who look, and for
// programs that will look again anyway.
func (c *Client) Once() *Client { return &Client{c.c, true} }

// retry calls f again while what it returns may pass.
func (c *Client) retry(ctx context.Context, f func() error) error {
	if c.once {
		return f()
	}
	return cluster.Retry(ctx, f)
}

// Error is why something could not be done or told.
type Error struct {
	// Node answered, or did not; model.NoNode where any could have.
	Node model.NodeID
	// Of is what it is about: "letters-3", "topic letters", "group castle".
	Of string
	// Err wraps a wire.ErrorCode if a broker has refused.
	Err error
}

// Error names what failed, who said so, and why.
func (e *Error) Error() string {
	if e.Node == model.NoNode {
		return fmt.Sprintf("admin: %s: %v", e.Of, e.Err)
	}
	return fmt.Sprintf("admin: %s: node %d: %v", e.Of, e.Node, e.Err)
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Errors are those of one call, in the order of what it was asked.
type Errors []*Error

// Error has the first ones.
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

// Unwrap has errors.Is and errors.As look at each.
func (e Errors) Unwrap() []error {
	all := make([]error, len(e))
	for i := range e {
		all[i] = e[i]
	}
	return all
}

// add notes a refusal, if the code is one.
func (e *Errors) add(node model.NodeID, of string, code int16, message *string) {
	if err := cluster.Refusal(code, message); err != nil {
		*e = append(*e, &Error{node, of, err})
	}
}

// orNil is e as an error.
func (e Errors) orNil() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// patience is how long a call may take if nobody says.
const patience = time.Minute

func bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, patience)
}

// left is the time that a broker has for a request, in milliseconds.
func left(ctx context.Context) int32 {
	end, ok := ctx.Deadline()
	if !ok {
		return int32(patience.Milliseconds())
	}
	return int32(max(1, min(time.Until(end)*9/10, 10*time.Minute).Milliseconds()))
}

// ask sends a request to whom find names, until there is an answer in which nothing is to be
// asked again, or time is up. The last answer counts. Where another broker may be the right one, it calls forget.
func ask[R wire.Response](ctx context.Context, c *Client, of string, find func(context.Context) (cluster.Broker, error), forget func(), req wire.Request) (R, error) {
	var resp R
	var answered bool
	err := c.retry(ctx, func() error {
		r, err := send[R](ctx, c, find, req)
		if err != nil {
			if cluster.Retriable(err) { // One that is gone cannot say so.
				forget()
			}
			return err
		}
		resp, answered = r, true
		r.EachError(func(code wire.ErrorCode) {
			if moved(code) {
				err = code
				forget()
			}
		})
		return err
	})
	if err != nil && !(answered && moved(codeOf(err))) {
		return resp, &Error{model.NoNode, of, err}
	}
	return resp, nil
}

// moved reports that another broker, or the same a little later, is to be asked.
func moved(code wire.ErrorCode) bool {
	return code == wire.NotController || code == wire.NotCoordinator || code == wire.CoordinatorNotAvailable || code == wire.CoordinatorLoadInProgress ||
		code == wire.UnstableOffsetCommit
}

func codeOf(err error) wire.ErrorCode {
	code := wire.None
	errors.As(err, &code)
	return code
}

// controlled asks the controller. Since KRaft any broker passes such requests on.
func controlled[R wire.Response](ctx context.Context, c *Client, of string, req wire.Request) (R, error) {
	stale := func() { _, _ = c.c.Nodes(ctx) } // So the next answer names another one.
	return ask[R](ctx, c, of, c.c.Controller, stale, req)
}

// anyOne asks any broker.
func anyOne[R wire.Response](ctx context.Context, c *Client, of string, req wire.Request) (R, error) {
	return ask[R](ctx, c, of, func(context.Context) (cluster.Broker, error) { return c.c, nil }, func() {}, req)
}

// coordinated asks the coordinator of a group or a transactional id.
func coordinated[R wire.Response](ctx context.Context, c *Client, kind cluster.CoordinatorKind, key, of string, req wire.Request) (R, error) {
	find := func(ctx context.Context) (cluster.Broker, error) { return c.c.Coordinator(ctx, kind, key) }
	return ask[R](ctx, c, of, find, func() { c.c.ForgetCoordinator(kind, key) }, req)
}

// hasLeft reports that a node could not be asked because it is no part of the cluster any more.
func (c *Client) hasLeft(ctx context.Context, id model.NodeID, err error) bool {
	if c.once || !errors.Is(err, cluster.ErrNoBroker) {
		return false
	}
	nodes, err := c.c.Nodes(ctx)
	return err == nil && !slices.ContainsFunc(nodes, func(n cluster.Node) bool { return n.ID == id })
}

// everyNode asks all live brokers, and calls each with their answers in the order of their ids. If one
// dies meanwhile all are asked again: they have taken over what it had.
func everyNode[R wire.Response](ctx context.Context, c *Client, of string, req wire.Request, each func(model.NodeID, R)) error {
	nodes, err := c.liveNodes(ctx)
	if err != nil {
		return &Error{model.NoNode, of, err}
	}
	stale := func() {
		if !c.once {
			_, _ = c.c.Nodes(ctx) // So one that is dead is not waited for.
		}
	}
	var failed Errors
	answers := map[model.NodeID]R{}
	for _, n := range nodes {
		find := func(ctx context.Context) (cluster.Broker, error) { return c.c.Node(ctx, n.ID) }
		switch resp, err := ask[R](ctx, c, of, find, stale, req); {
		case err == nil:
			answers[n.ID] = resp
		case c.hasLeft(ctx, n.ID, err):
			return everyNode(ctx, c, of, req, each)
		default:
			failed = append(failed, &Error{n.ID, of, errors.Unwrap(err)})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		each(id, answers[id])
	}
	return failed.orNil()
}

func theseNodes[R wire.Response](ctx context.Context, c *Client, ids []model.NodeID, of string, req wire.Request, each func(model.NodeID, R)) error {
	var failed Errors
	for _, id := range ids {
		find := func(ctx context.Context) (cluster.Broker, error) { return c.c.Node(ctx, id) }
		resp, err := ask[R](ctx, c, of, find, func() {}, req)
		if err != nil {
			failed = append(failed, &Error{id, of, errors.Unwrap(err)})
			continue
		}
		each(id, resp)
	}
	return failed.orNil()
}
