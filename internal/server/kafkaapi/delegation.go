package kafkaapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/usage"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/wire"
)

// ActAsEnvelope returns the request that turns an inter-broker connection into a client connection.
func ActAsEnvelope(client acl.Client, listenerName string) *wire.EnvelopeRequest {
	return clientEnvelope(private.ActAs, client, []byte(listenerName))
}

// HTTPEnvelope returns the request that forwards a client's serialized HTTP request.
func HTTPEnvelope(client acl.Client, request []byte) *wire.EnvelopeRequest {
	return clientEnvelope(private.HTTP, client, request)
}

func clientEnvelope(m private.Message, client acl.Client, body []byte) *wire.EnvelopeRequest {
	q := m.Envelope(body)
	q.RequestPrincipal, q.ClientHostAddress = principal(client, false), append([]byte{}, client.Host.AsSlice()...)
	return q
}

// serveActAs makes the connection permanently act as the client, on the listener that the body names.
func (h *nodeHandler) serveActAs(c *call, q privateRequest) {
	if c.conn.clusterCert == nil {
		c.conn.relayedOver = c.conn.listener
	}
	c.conn.actAs(q.client, string(q.body))
	h.responder.reply(c, wire.NewEnvelopeResponse())
}

func (h *nodeHandler) serveForwardedHTTP(c *call, q privateRequest) {
	h.responder.reply(c, &wire.EnvelopeResponse{ResponseData: h.serveHTTP(c.conn.ctx, q.client, q.body)})
}

// actAs makes the connection act as client, and drops everything that identifies the peer as a node.
func (conn *connection) actAs(client acl.Client, listenerName string) {
	conn.user, conn.host, conn.listener, conn.delegated = client.User, client.Host, listenerName, true
	conn.sasl, conn.interBrokerUser, conn.clusterCert, conn.names, conn.tlsUndecided = nil, nil, nil, nil, false
	conn.roles, conn.payer, conn.claims = config.ClientRole, payer{}, client.Claims
}

// DelegatedSessionFactory is SessionFactory for the in-process connections of an HTTP client. They are already
// authenticated, and see the cluster as clients of the given listener do.
func (a *API) DelegatedSessionFactory(ctx context.Context, listenerName string, clientOf func(*listener.Conn) acl.Client) func(*listener.Conn) listener.Session {
	open := a.InternalSessionFactory(ctx, listenerName, Address{})
	return func(c *listener.Conn) listener.Session {
		s := open(c).(*session)
		s.conn.actAs(clientOf(c), listenerName)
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

// Permits reports whether a client may take an action. It audits nothing.
func (a *API) Permits(client acl.Client, action acl.Action) bool {
	return a.auth.authorizer().Decide(client, action).Allowed
}

// IsAdministrator reports whether a client has authenticated, and has Alter on the cluster through an ACL, a role or super.users.
// A cluster that is merely open has no administrators. It audits nothing.
func (a *API) IsAdministrator(client acl.Client) bool {
	d := a.auth.authorizer().Decide(client, acl.Perform(acl.Alter, acl.Cluster, acl.ClusterName))
	isGranted := d.Reason == acl.ByACL || d.Reason == acl.ByRole || d.Reason == acl.BySuperUser
	return client.User != usage.Anonymous && d.Allowed && isGranted
}

// SeesAllNames reports whether a client may read all that the node's log can show of single resources: their names, and the
// settings of topics and groups. It audits nothing.
func (a *API) SeesAllNames(client acl.Client) bool {
	needed := map[acl.ResourceType][]acl.Operation{
		acl.Topic: {acl.Describe, acl.DescribeConfigs}, acl.Group: {acl.Describe, acl.DescribeConfigs}, acl.TransactionalID: {acl.Describe},
	}
	if a.opts.Config.TokenKey != "" {
		needed[acl.DelegationToken] = []acl.Operation{acl.Describe}
	}
	isDenied := func(t acl.ResourceType, name string) bool {
		return slices.ContainsFunc(needed[t], func(o acl.Operation) bool { return !a.Permits(client, acl.Perform(o, t, name)) })
	}
	for b := range a.view.image().ACLs().All() { // An ACL can make an exception from the wildcard.
		if isDenied(b.Type, b.Name) {
			return false
		}
	}
	for t := range needed {
		if isDenied(t, acl.Wildcard) {
			return false
		}
	}
	return true
}

// Authorize evaluates and audits the ACLs for an HTTP request that does not translate to Kafka requests.
func (a *API) Authorize(client acl.Client, o acl.Operation, t acl.ResourceType, name string) bool {
	c := &call{conn: &connection{delegated: true}, user: client.User, host: client.Host, claims: client.Claims}
	c.Key, c.source = wire.EnvelopeKey, useSource{isClient: true, listener: usage.HTTP}
	return a.auth.authorize(c, o, t, name)
}
