package interbroker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// maxHandshakeResponse bounds the responses of the handshake, which are small.
const maxHandshakeResponse = 1 << 20

// DialAndHandOver connects to a node, authenticates as this node, and sends an envelope that hands the connection
// over to a client. It returns the connection only if the node accepts the envelope. It performs the handshake
// itself, because package conn would keep the connection and would redial without sending the envelope.
func (c *Client) DialAndHandOver(ctx context.Context, id model.NodeID, handOver *wire.EnvelopeRequest) (net.Conn, error) {
	address, err := c.address(config.InterBrokerRole, id)
	if err != nil {
		return nil, err
	}
	nc, err := c.peerOptions.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	err = identifyAsNode(ctx, nc, c.peerOptions.SASL(address))
	if err == nil {
		response := wire.NewEnvelopeResponse()
		if err = exchange(nc, handOver, 0, response); response.ErrorCode != 0 {
			err = DelegationError(response)
		}
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("cannot connect to node %d on behalf of an HTTP client: %v", id, err) // Do not wrap err: its Kafka error code is not about the client's request.
	}
	return nc, nil
}

// DelegationError returns why a node rejected an envelope sent on behalf of an HTTP client, or nil. A node without
// the HTTP API treats the envelope as a malformed request to the controller.
func DelegationError(response *wire.EnvelopeResponse) error {
	switch code := wire.ErrorCode(response.ErrorCode); code {
	case wire.None:
		return nil
	case wire.NotController, wire.InvalidRequest:
		return errors.New("the node does not support the HTTP API: upgrade it")
	default:
		return code
	}
}

// identifyAsNode sends the client software name that identifies a node, and authenticates if mechanism is not nil.
func identifyAsNode(ctx context.Context, nc net.Conn, mechanism sasl.Mechanism) error {
	versions := wire.NewApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = peers.SoftwareName, "1"
	if err := exchange(nc, versions, 3, wire.NewApiVersionsResponse()); err != nil || mechanism == nil {
		return err
	}
	if err := exchange(nc, &wire.SaslHandshakeRequest{Mechanism: mechanism.Name()}, 1, wire.NewSaslHandshakeResponse()); err != nil {
		return err
	}
	steps, err := mechanism.Begin(ctx)
	if err != nil {
		return err
	}
	for challenge := []byte(nil); ; {
		message, done, err := steps.Next(challenge)
		if err != nil || done && len(message) == 0 {
			return err
		}
		response := wire.NewSaslAuthenticateResponse()
		if err := exchange(nc, &wire.SaslAuthenticateRequest{AuthBytes: message}, 1, response); err != nil || done {
			return err
		}
		challenge = response.AuthBytes
	}
}

// exchange sends one request and reads its response. An error code in the response is returned as the error.
func exchange(nc net.Conn, request wire.Request, version int16, response wire.Response) error {
	frame, err := wire.AppendRequest(nil, wire.RequestHeader{Version: version, ClientID: new("barnabas-http")}, request)
	if err != nil {
		return err
	}
	if _, err := nc.Write(frame); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(nc, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > maxHandshakeResponse {
		return fmt.Errorf("the response to %s has %d bytes", request.Key(), size)
	}
	frame = make([]byte, size)
	if _, err := io.ReadFull(nc, frame); err != nil {
		return err
	}
	r := wire.NewReader(frame)
	if _, err := wire.ReadResponseHeader(r, request.Key(), version); err != nil {
		return err
	}
	if err := response.ReadFrom(r, version); err != nil {
		return err
	}
	response.EachError(func(code wire.ErrorCode) { err = code })
	return err
}

// SendAlone sends a potentially slow request on a dedicated connection, so that it does not delay other requests.
func (c *Client) SendAlone(ctx context.Context, role config.Roles, id model.NodeID, req wire.Request) (wire.Response, error) {
	redials := c.redials.Load()
	var pool *peers.Peers
	select {
	case pool = <-c.spare:
	default:
		o := c.peerOptions
		o.RequestTimeout = maxAloneWait
		pool = peers.New(o)
	}
	response, err := c.send(ctx, pool, role, id, req)
	if err != nil { // The node may still be serving the failed request, and the next request on this connection would have to wait for it.
		pool.Close()
		return nil, err
	}
	if c.redials.Load() != redials {
		pool.Redial()
	}
	select {
	case c.spare <- pool:
	default:
		pool.Close()
	}
	return response, nil
}

const (
	// maxSparePools bounds the idle connections that SendAlone keeps to each node.
	maxSparePools = 16
	// maxAloneWait exceeds the longest poll of a REST consumer.
	maxAloneWait = 5 * time.Minute
)

func (c *Client) closeSpare() {
	for {
		select {
		case pool := <-c.spare:
			pool.Close()
		default:
			return
		}
	}
}
