package kafkaapi

import (
	"encoding/binary"

	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/wire"
)

// IsEarly reports whether a node can answer the request that a frame holds before it has
// opened its partitions: what nodes ask, and what needs no more than the metadata log.
func IsEarly(of listener.Session, frame []byte) bool {
	if len(frame) < 2 {
		return true // To be refused.
	}
	s, k := of.(*session), binary.BigEndian.Uint16(frame)
	switch key := wire.Key(k); {
	case key == wire.ApiVersionsKey:
		return true
	case key == wire.SaslHandshakeKey, key == wire.SaslAuthenticateKey:
		return s.claimsNode()
	case s.login != nil && !s.isPeer(): // See Introduce.
		return false
	case s.awaitsACLs() && !s.actsForCluster(&call{user: s.user}):
		// A client waits for the ACLs: it would not retry after an authorization error. Node requests are rejected at once.
		return int(k) < len(s.operations) && s.operations[k] != nil && s.operations[k].nodes
	case key == wire.FetchKey:
		return true
	}
	return int(k) >= len(s.operations) || s.operations[k] == nil || s.operations[k].nodes || s.operations[k].decided
}

// Introduce tells a session what the client has said of itself to another one, which had
// the connection before. Only a node's login goes on counting: it was judged by old metadata,
// which may have had users who are gone.
func Introduce(to, from listener.Session) {
	s, before := to.(*session), from.(*session)
	s.software = before.software
	if s.login != nil && before.isPeer() {
		s.login, s.user = before.login, before.user
		s.conn.Bound(0, 0)
	}
}
