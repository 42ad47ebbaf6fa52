package kafkaapi

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// PrivateHandler returns the response to the body of a private message. An error becomes the envelope's error code.
type PrivateHandler func(ctx context.Context, body []byte) ([]byte, error)

// PrivateHandlers serve the private messages that belong to other components of the node.
type PrivateHandlers struct {
	Bootstrap, ClusterTLS, Lag, BackupAges, SchemaLog, Mirror, Image PrivateHandler
	// HTTP serves a client's serialized HTTP request.
	HTTP func(ctx context.Context, client acl.Client, request []byte) []byte
}

// privateMessage says how a node serves one version of a private message. Only nodes may send Envelope requests at all.
type privateMessage struct {
	message private.Message
	rights  privateRights
	flags   privateFlags
	serve   func(*call, privateRequest)
}

// privateRights says whose permissions apply to a private message.
type privateRights int8

const (
	// asNode needs no check beyond that of the Envelope request.
	asNode privateRights = iota
	// asClient acts for the principal in the envelope, whom the sending node has authenticated.
	asClient
)

type privateFlags uint8

const (
	// afterStartup makes a starting node respond with BROKER_NOT_AVAILABLE.
	afterStartup privateFlags = 1 << iota
	// unmetered exempts the message from the request quota.
	unmetered
)

type privateRequest struct {
	body   []byte
	client acl.Client // Set only for asClient.
}

// privateMessages returns all private messages that the node serves.
func privateMessages(h PrivateHandlers, own *handlers) []privateMessage {
	delegate := own.nodes.delegateTo
	return []privateMessage{
		{private.Bootstrap, asNode, 0, delegate(h.Bootstrap)},
		{private.ClusterTLS, asNode, 0, delegate(h.ClusterTLS)},
		{private.Lag, asNode, 0, delegate(h.Lag)},
		{private.BackupAges, asNode, 0, delegate(h.BackupAges)},
		{private.RemotePrefix, asNode, unmetered, own.fetch.serveRemotePrefix},
		{private.SchemaLog, asNode, afterStartup | unmetered, delegate(h.SchemaLog)},
		{private.Mirror, asNode, afterStartup | unmetered, delegate(h.Mirror)},
		{private.Image, asNode, afterStartup | unmetered, delegate(h.Image)},
		// A startup session is replaced later, which would give the connection a node's permissions again.
		{private.ActAs, asClient, afterStartup | unmetered, own.nodes.serveActAs},
		{private.HTTP, asClient, afterStartup | unmetered, own.nodes.serveForwardedHTTP},
	}
}

func (s *session) servePrivate(c *call, m privateMessage, q *wire.EnvelopeRequest, body []byte) {
	c.quotaExempt = c.quotaExempt || m.flags&unmetered != 0
	if s.api.opts.Starting && m.flags&afterStartup != 0 {
		s.api.responder.rejectEnvelope(c, wire.BrokerNotAvailable)
		return
	}
	request := privateRequest{body: body}
	if m.rights == asClient {
		user, _, ok := userOf(q.RequestPrincipal)
		if !ok {
			s.api.responder.rejectEnvelope(c, wire.PrincipalDeserializationFailure)
			return
		}
		request.client = acl.Client{User: user, Host: decodeHost(q.ClientHostAddress)}
	}
	m.serve(c, request)
}

// delegateTo returns a function that responds to a private message with the result of serve.
func (h *nodeHandler) delegateTo(serve PrivateHandler) func(*call, privateRequest) {
	return func(c *call, q privateRequest) {
		data, err := serve(c.conn.ctx, q.body)
		h.responder.reply(c, &wire.EnvelopeResponse{ResponseData: data, ErrorCode: int16(code(err))})
	}
}
