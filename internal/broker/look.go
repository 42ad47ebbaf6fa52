package broker

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// look connects to a node, as another one or this one does it, and hangs up.
// ECONNREFUSED says that nobody listens there.
func (c *cluster) look(ctx context.Context, by, at model.NodeID) error {
	if by != c.b.self() {
		return c.askLook(ctx, by, at)
	}
	address, err := addressOf(c.b.quorum.Image(), at, c.b.config.Cluster.Ways())
	if err != nil {
		return err
	}
	to, err := c.b.opts.Dial(ctx, address)
	if err == nil {
		to.Close()
	}
	return err
}

// refusedThere is how a node says that another one refuses its connections.
const refusedThere = wire.BrokerNotAvailable

// askLook has another node look. One of an older release does not know the question.
func (c *cluster) askLook(ctx context.Context, by, at model.NodeID) error {
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.LookAt = int32(c.b.self()), c.BrokerEpoch(), int32(at)
	answer, err := peers.As[*wire.BrokerHeartbeatResponse](c.AskNode(ctx, by, q))
	switch {
	case err != nil: // That it is refused itself says nothing about the other one.
		return fmt.Errorf("broker: request to node %d failed: %v", by, err)
	case answer.ErrorCode == int16(refusedThere):
		return syscall.ECONNREFUSED
	case answer.ErrorCode != 0:
		return wire.ErrorCode(answer.ErrorCode)
	}
	return nil
}

// serveLook looks at a node for the controller.
func (c *cluster) serveLook(ctx context.Context, at model.NodeID) wire.Response {
	answer := wire.NewBrokerHeartbeatResponse()
	switch err := c.look(ctx, c.b.self(), at); {
	case errors.Is(err, syscall.ECONNREFUSED):
		answer.ErrorCode = int16(refusedThere)
	case err != nil:
		answer.ErrorCode = int16(wire.NetworkException)
	}
	return answer
}
