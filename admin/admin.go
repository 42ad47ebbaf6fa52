// Package admin is a Kafka admin client for topics, configuration, groups, quotas, transactions and brokers. It
// routes each request to the right broker, and each error names the resource and the broker that returned it.
//
// A call for several resources can succeed in part. It then returns the successful results and an [Errors] with one
// entry per failure. Retriable errors, such as NOT_LEADER_OR_FOLLOWER, are retried until the context ends, or for
// one minute if it has no deadline. The brokers are asked concurrently, so one that is silent does not use up the time of the others.
package admin

// Most of this package's tests are in internal/test/client.

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/silence"
	"github.com/barnabas-log/barnabas/model"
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
	isStrict       bool
	isUnchecked    bool
	prompt         *silence.Watcher // Nil unless the client is from Prompt.
}

// New returns a client. It does not need to be closed.
func New(c Cluster) *Client { return &Client{c: c} }

// Cluster returns the cluster that the client was created with.
func (c *Client) Cluster() Cluster { return c.c }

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
	if err := cluster.ResponseError(code, message); err != nil {
		*e = append(*e, &Error{node, of, err})
	}
}

// responseError returns the [Errors] of a response that has only one error code, or nil.
func responseError(of string, code int16, message *string) error {
	var failed Errors
	failed.add(model.NoNode, of, code, message)
	return failed.orNil()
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
