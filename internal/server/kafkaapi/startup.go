package kafkaapi

import (
	"encoding/binary"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/wire"
)

// IsServedDuringStartup reports whether a node can handle the request in frame before it has opened its partitions. That is true
// of node requests and of those that need only the metadata log.
func IsServedDuringStartup(of listener.Session, frame []byte) bool {
	if len(frame) < 2 {
		return true // The request will be rejected.
	}
	s, k := of.(*session), binary.BigEndian.Uint16(frame)
	switch key := wire.Key(k); {
	case key == wire.ApiVersionsKey:
		return true
	case key == wire.SaslHandshakeKey, key == wire.SaslAuthenticateKey:
		return s.api.peers.claimsNode(&s.conn)
	case s.conn.sasl != nil && !s.api.peers.isPeer(&s.conn, config.NodeRoles): // A peer must identify itself first; see TransferIdentity.
		return false
	case s.api.auth.awaitsACLs() && !s.api.auth.actsForCluster(&call{conn: &s.conn, user: s.conn.user}):
		// A client waits for the ACLs: it would not retry after an authorization error. Node requests are rejected at once.
		return int(k) < len(s.api.operations) && s.api.operations[k] != nil && s.api.operations[k].isForNodesOnly()
	case key == wire.FetchKey:
		return true
	}
	return int(k) >= len(s.api.operations) || s.api.operations[k] == nil || s.api.operations[k].isForNodesOnly() || s.api.operations[k].onController
}

// TransferIdentity copies the client's identity from a connection's startup session to its regular session.
// Authentication carries over only for nodes, because the startup session checked it against old metadata that may
// still have included deleted users.
func TransferIdentity(to, from listener.Session) {
	s, before := to.(*session), from.(*session)
	s.conn.software = before.conn.software
	if s.conn.sasl != nil && before.api.peers.isPeer(&before.conn, config.NodeRoles) {
		s.conn.sasl, s.conn.user = before.conn.sasl, before.conn.user
		s.conn.socket.LimitUnauthenticated(0, 0)
	}
}
