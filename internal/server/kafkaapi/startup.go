package kafkaapi

import (
	"encoding/binary"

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
		return s.claimsNode()
	case s.sasl != nil && !s.isPeer(): // A peer must identify itself first; see TransferIdentity.
		return false
	case s.awaitsACLs() && !s.actsForCluster(&call{user: s.user}):
		// A client waits for the ACLs: it would not retry after an authorization error. Node requests are rejected at once.
		return int(k) < len(s.operations) && s.operations[k] != nil && s.operations[k].nodesOnly
	case key == wire.FetchKey:
		return true
	}
	return int(k) >= len(s.operations) || s.operations[k] == nil || s.operations[k].nodesOnly || s.operations[k].onController
}

// TransferIdentity copies the client's identity from a connection's startup session to its regular session.
// Authentication carries over only for nodes, because the startup session checked it against old metadata that may
// still have included deleted users.
func TransferIdentity(to, from listener.Session) {
	s, before := to.(*session), from.(*session)
	s.software = before.software
	if s.sasl != nil && before.isPeer() {
		s.sasl, s.user = before.sasl, before.user
		s.conn.LimitUnauthenticated(0, 0)
	}
}
