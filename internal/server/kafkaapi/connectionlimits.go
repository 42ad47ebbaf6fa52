package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// A connection limit must not lock out the nodes, or the administrator who wants to correct it. So a connection on
// trial gets as far as it takes to tell whose it is. Passing the limits grants no permission.

// isCommandAtNode reports whether the client is a barnabas command that runs on the machine of a node.
func (conn *connection) isCommandAtNode() bool {
	return (conn.payer.client == "barnabas-cli" || conn.payer.client == "barnabas-doctor") && conn.socket.IsFromNodeMachine()
}

// passesLimitsBefore waits until the connection limits allow a request. It returns false if the connection has ended.
func (s *session) passesLimitsBefore(k wire.Key) bool {
	switch k {
	case wire.ApiVersionsKey, wire.SaslHandshakeKey, wire.SaslAuthenticateKey:
		return true
	}
	return s.conn.socket.AwaitLimits()
}

// awaitLimitsUnlessCandidate holds back the response to a client that cannot turn out to be exempt from the limits.
func (s *session) awaitLimitsUnlessCandidate() {
	conn := &s.conn
	isAuthenticating := conn.sasl != nil && !conn.sasl.authenticated
	if !isAuthenticating || conn.software.name != peers.SoftwareName && !conn.isCommandAtNode() {
		conn.socket.AwaitLimits()
	}
}
