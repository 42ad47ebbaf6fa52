package kafkaapi

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/wire"
)

// These prefixes mark the envelopes that a node sends on behalf of an HTTP client. No valid request header starts
// with these bytes. An older node or a Kafka broker therefore rejects the envelope, instead of serving the client
// with the sending node's permissions.
const (
	// actAsPrefix is followed by a listener name. From then on, the connection permanently acts as the envelope's
	// principal on that listener.
	actAsPrefix = "\xffbarnabas act as 1\n"
	// httpPrefix is followed by an HTTP request of the envelope's principal.
	httpPrefix = "\xffbarnabas http 1\n"
)

// ActAsEnvelope returns the request that turns an inter-broker connection into a client connection.
func ActAsEnvelope(client acl.Client, listenerName string) *wire.EnvelopeRequest {
	return clientEnvelope(client, []byte(actAsPrefix+listenerName))
}

// HTTPEnvelope returns the request that forwards a client's serialized HTTP request.
func HTTPEnvelope(client acl.Client, request []byte) *wire.EnvelopeRequest {
	return clientEnvelope(client, append([]byte(httpPrefix), request...))
}

func clientEnvelope(client acl.Client, data []byte) *wire.EnvelopeRequest {
	q := wire.NewEnvelopeRequest()
	q.RequestData, q.RequestPrincipal, q.ClientHostAddress = data, principal(client.User, false), append([]byte{}, client.Host.AsSlice()...)
	return q
}

// serveClientEnvelope handles q if ActAsEnvelope or HTTPEnvelope built it, and reports whether it did.
func (s *session) serveClientEnvelope(c *call, q *wire.EnvelopeRequest) bool {
	head := string(q.RequestData[:min(len(q.RequestData), len(actAsPrefix))])
	if head != actAsPrefix && !strings.HasPrefix(head, httpPrefix) {
		return false
	}
	user, _, ok := userOf(q.RequestPrincipal)
	client := acl.Client{User: user, Host: decodeHost(q.ClientHostAddress)}
	r := wire.NewEnvelopeResponse()
	c.quotaExempt = true
	switch {
	case s.opts.ServeHTTP == nil: // The node is still starting. Its startup session is replaced later, which would give the connection a node's permissions again.
		r.ErrorCode = int16(wire.BrokerNotAvailable)
	case !ok:
		r.ErrorCode = int16(wire.PrincipalDeserializationFailure)
	case head == actAsPrefix:
		s.actAs(client, string(q.RequestData[len(actAsPrefix):]))
	default:
		r.ResponseData = s.opts.ServeHTTP(s.ctx, client, q.RequestData[len(httpPrefix):])
	}
	s.reply(c, r)
	return true
}

// actAs makes the session act as client, and drops everything that identifies the peer as a node.
func (s *session) actAs(client acl.Client, listenerName string) {
	s.user, s.host, s.listener, s.delegated = client.User, client.Host, listenerName, true
	s.sasl, s.interBrokerUser, s.clusterCert, s.names, s.tlsUndecided = nil, nil, nil, nil, false
}

// DelegatedSessionFactory is SessionFactory for the in-process connections of an HTTP client. They are already
// authenticated, and see the cluster as clients of the given listener do.
func (a *API) DelegatedSessionFactory(ctx context.Context, listenerName string, clientOf func(*listener.Conn) acl.Client) func(*listener.Conn) listener.Session {
	open := a.InternalSessionFactory(ctx, listenerName, Address{})
	return func(c *listener.Conn) listener.Session {
		s := open(c).(*session)
		s.actAs(clientOf(c), listenerName)
		return s
	}
}

// DelegatedAddress returns the address under which an HTTP client sees a broker. The gateway only uses it to identify
// the broker, so a broker that has no such listener, or advertises no host, gets a made-up name.
func DelegatedAddress(b *metadata.Broker, listenerName string) Address {
	for _, e := range b.Endpoints {
		if e.Listener == listenerName && e.Host != "" {
			return Address{e.Host, int32(e.Port)}
		}
	}
	return Address{fmt.Sprint("node-", b.ID), 0}
}

// Authorize evaluates and audits the ACLs for an HTTP request that does not translate to Kafka requests.
func (a *API) Authorize(user string, host netip.Addr, o acl.Operation, t acl.ResourceType, name string) bool {
	s := &session{API: a, delegated: true}
	return s.authorize(&call{RequestHeader: wire.RequestHeader{Key: wire.EnvelopeKey}, user: user, host: host}, o, t, name)
}
