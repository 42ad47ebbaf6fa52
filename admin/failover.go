package admin

import (
	"cmp"
	"context"
	"errors"
	"net"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ErrRepeated accompanies TOPIC_ALREADY_EXISTS if the request was repeated after a controller failover. The first
// attempt may then have created the topic.
var ErrRepeated = errors.New("the request was repeated after a controller failover")

// sendToController sends a request to the controller. With KRaft, any broker forwards it.
func sendToController[R wire.Response](ctx context.Context, c *Client, of string, req wire.Request) (R, error) {
	resp, _, err := sendAcrossFailover[R](ctx, c, of, c.c.Controller, req)
	return resp, err
}

// sendAcrossFailover repeats a request until a controller has decided it or the time is up, and returns the last response.
// wasRepeated says that an earlier attempt may have taken effect, which the response then reports as an error.
func sendAcrossFailover[R wire.Response](ctx context.Context, c *Client, of string, find func(context.Context) (cluster.Broker, error), req wire.Request) (
	resp R, wasRepeated bool, err error,
) {
	retry := c.retry
	if c.awaitsFailover && req.Key() != wire.ListPartitionReassignmentsKey { // That one changes nothing.
		retry = cluster.Retry
	}
	// The controller responds to a change of voters with a timeout if it postpones the change.
	expectsTimeout := req.Key() == wire.AddRaftVoterKey || req.Key() == wire.RemoveRaftVoterKey
	var hasResponse bool
	var unreachable error
	err = retry(ctx, func() error {
		r, err := send[R](ctx, c, find, req)
		if err == nil {
			resp, hasResponse = r, true
			r.EachError(func(code wire.ErrorCode) {
				if remedy.For(code) == remedy.FindController || code == wire.RequestTimedOut && !expectsTimeout {
					err = code
				}
			})
		}
		if !cluster.Retriable(err) {
			return err
		}
		dial, isNetwork := errors.AsType[*net.OpError](err)
		wasRepeated = wasRepeated || !isNetwork || dial.Op != "dial"
		if _, lookupErr := c.c.Nodes(ctx); lookupErr != nil && c.once && !hasResponse { // This also refreshes the cached controller.
			unreachable = err
			return nil
		}
		return err
	})
	if err = cmp.Or(err, unreachable); err != nil && !(hasResponse && cluster.Retriable(err)) {
		return resp, wasRepeated, &Error{model.NoNode, of, err}
	}
	return resp, wasRepeated, nil
}

// unlessOwnEffect returns NONE in place of the code with which a repeated removal reports that the first one has succeeded.
func unlessOwnEffect(code int16, wasRepeated bool, isGone wire.ErrorCode) int16 {
	if wasRepeated && wire.ErrorCode(code) == isGone {
		return int16(wire.None)
	}
	return code
}
