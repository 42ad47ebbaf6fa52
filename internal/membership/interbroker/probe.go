package interbroker

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Probe connects to node target from node prober, which may be this node. ECONNREFUSED means that nothing is
// listening.
func (c *Client) Probe(ctx context.Context, prober, target model.NodeID) error {
	if prober != c.self {
		return c.requestProbe(ctx, c.control, config.ControllerRole, prober, target)
	}
	address, err := c.address(config.ControllerRole, target)
	if err != nil {
		return err
	}
	nc, err := c.dialer.opts.Dial(ctx, address)
	if err == nil {
		nc.Close()
	}
	return err
}

// ErrProberSilent means that the broker that was to probe does not respond at all.
var ErrProberSilent = errors.New("the broker does not respond")

// ProbeSelf asks a broker to connect to this node. The request has a connection of its own, which a dial that gets no
// response holds up.
func (c *Client) ProbeSelf(ctx context.Context, prober model.NodeID) error {
	pool := peers.New(c.dialer.PeerOptions(fmt.Sprintf("node-%d", c.self)))
	defer pool.Close()
	// The probe alone would time out in the same way, whether the broker or its dial hangs.
	hello := wire.NewApiVersionsRequest()
	hello.ClientSoftwareName, hello.ClientSoftwareVersion = peers.SoftwareName, "1"
	if _, err := c.send(ctx, pool, config.InterBrokerRole, prober, hello); err != nil {
		return fmt.Errorf("%w: %v", ErrProberSilent, err)
	}
	return c.requestProbe(ctx, pool, config.InterBrokerRole, prober, c.self)
}

// probeRefused is the error code with which a node reports that the probed node refused its connection.
const probeRefused = wire.BrokerNotAvailable

// requestProbe asks another node to probe. Older releases do not support the request.
func (c *Client) requestProbe(ctx context.Context, pool *peers.Peers, role config.Roles, prober, target model.NodeID) error {
	req := wire.NewBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.LookAt = int32(c.self), c.BrokerEpoch(), int32(target)
	resp, err := peers.As[*wire.BrokerHeartbeatResponse](c.send(ctx, pool, role, prober, req))
	switch {
	case err != nil: // Do not wrap: a refusal by the prober says nothing about the target.
		return fmt.Errorf("broker: request to node %d failed: %v", prober, err)
	case resp.ErrorCode == int16(probeRefused):
		return syscall.ECONNREFUSED
	case resp.ErrorCode != 0:
		return wire.ErrorCode(resp.ErrorCode)
	}
	return nil
}

// ServeProbe probes a node on behalf of another.
func (c *Client) ServeProbe(ctx context.Context, target model.NodeID) wire.Response {
	resp := wire.NewBrokerHeartbeatResponse()
	switch err := c.Probe(ctx, c.self, target); {
	case errors.Is(err, syscall.ECONNREFUSED):
		resp.ErrorCode = int16(probeRefused)
	case err != nil:
		resp.ErrorCode = int16(wire.NetworkException)
	}
	return resp
}

// AcceptsPlaintext reports whether a node would accept this one on both routes without the cluster key.
func (c *Client) AcceptsPlaintext(ctx context.Context, id model.NodeID) (bool, error) {
	for _, role := range []config.Roles{config.ControllerRole, config.InterBrokerRole} {
		e, err := c.endpoint(role, id, false)
		if err != nil {
			return false, err
		}
		o := c.dialer.PeerOptions("plain")
		if !c.dialer.listenerAt(addressOf(e)).Encrypted() {
			o.Dial = c.dialer.opts.Dial
		}
		if err = CheckAccepted(ctx, o, addressOf(e)); errors.Is(err, conn.ErrUnsupported) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}

// CheckAccepted checks whether the node at address treats a caller with these options as a cluster node, and returns
// [conn.ErrUnsupported] if not. It sends an empty envelope. Every node rejects that envelope, but sends the error
// response only to other nodes.
func CheckAccepted(ctx context.Context, o peers.Options, address string) error {
	p := peers.New(o)
	defer p.Close()
	_, err := p.Send(ctx, address, &wire.EnvelopeRequest{RequestData: []byte{}, ClientHostAddress: []byte{}})
	return err
}
