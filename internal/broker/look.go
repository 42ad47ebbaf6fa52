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

// look probes node at with a connection from node by, which may be this node. ECONNREFUSED means that nothing is
// listening.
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

// refusedThere is the error code with which a node reports that the probed node refused its connection.
const refusedThere = wire.BrokerNotAvailable

// askLook asks another node to probe. Older releases do not support the request.
func (c *cluster) askLook(ctx context.Context, by, at model.NodeID) error {
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.LookAt = int32(c.b.self()), c.BrokerEpoch(), int32(at)
	answer, err := peers.As[*wire.BrokerHeartbeatResponse](c.AskNode(ctx, by, q))
	switch {
	case err != nil: // Do not wrap: a refusal by the prober says nothing about the target.
		return fmt.Errorf("broker: request to node %d failed: %v", by, err)
	case answer.ErrorCode == int16(refusedThere):
		return syscall.ECONNREFUSED
	case answer.ErrorCode != 0:
		return wire.ErrorCode(answer.ErrorCode)
	}
	return nil
}

// serveLook probes a node on behalf of the controller.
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
