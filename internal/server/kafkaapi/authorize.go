package kafkaapi

import (
	"net"
	"net/netip"

	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// authorizer returns the authorizer for the current ACLs, or nil if none is configured.
func (a *API) authorizer() *acl.Authorizer {
	x := a.opts.Config.Authorizer
	if x == nil {
		return nil
	}
	if a.awaitsACLs() {
		return &acl.Authorizer{SuperUsers: x.Super}
	}
	rules := a.opts.Metadata.Image().ACLs()
	j := a.cachedAuthorizer.Load()
	if j == nil || j.ACLs != rules {
		j = &acl.Authorizer{ACLs: rules, SuperUsers: x.Super, AllowIfNoACL: x.Open}
		a.cachedAuthorizer.Store(j)
	}
	return j
}

// awaitsACLs reports whether there is an authorizer whose ACLs are not loaded yet. As in Kafka, only super users are
// authorized until then.
func (a *API) awaitsACLs() bool {
	return a.opts.Config.Authorizer != nil && a.opts.Cluster != nil && !a.opts.Cluster.MetadataLoaded()
}

// Every handler that reveals or changes a resource calls one of the following first.

// authorize authorizes an operation on a resource for the caller and audits the result.
func (s *session) authorize(c *call, o acl.Operation, t acl.ResourceType, name string) bool {
	if s.authorizer() == nil {
		return true
	}
	v := s.evaluateACLs(c, o, t, name)
	if o == acl.ClusterAction {
		v.Allowed = s.actsForCluster(c)
	}
	s.audit(c, o, t, name, v)
	return v.Allowed
}

func (s *session) authorizeTopic(c *call, o acl.Operation, name string) bool {
	return s.authorize(c, o, acl.Topic, name)
}

func (s *session) authorizeCluster(c *call, o acl.Operation) bool {
	return s.authorize(c, o, acl.Cluster, acl.ClusterName)
}

// isVisible reports whether a resource appears in the caller's listings. The client did not ask for the resource by
// name, so nothing is audited.
func (s *session) isVisible(c *call, t acl.ResourceType, name string) bool {
	return s.evaluateACLs(c, acl.Describe, t, name).Allowed
}

// topicFilter returns isVisible for topics as a function that outlives the call and follows ACL changes. It returns nil
// without an authorizer.
func (s *session) topicFilter(c *call) func(topic string) bool {
	if s.authorizer() == nil {
		return nil
	}
	a, waker := s.API, c.caller()
	return func(topic string) bool {
		return a.authorizer().Authorize(waker, acl.Describe, acl.Topic, topic).Allowed
	}
}

// authorizeCreate reports whether the caller may create a topic, by a cluster or a topic ACL.
func (s *session) authorizeCreate(c *call, topic string) bool {
	return s.authorizeAllTopics(c, acl.Create, topic) || s.authorizeTopic(c, acl.Create, topic)
}

// authorizeAllTopics reports whether a cluster ACL grants an operation on all topics, and audits it if so.
func (s *session) authorizeAllTopics(c *call, o acl.Operation, topic string) bool {
	j := s.authorizer()
	if j == nil {
		return true
	}
	v := j.AuthorizeAllTopics(c.caller(), o)
	if v.Allowed {
		s.audit(c, o, acl.Topic, topic, v)
	}
	return v.Allowed
}

// authorizeProducerID reports whether the caller may get a producer ID: it has WRITE on some topic, or
// IDEMPOTENT_WRITE on the cluster.
func (s *session) authorizeProducerID(c *call) bool {
	j := s.authorizer()
	return j == nil || j.AuthorizeAny(c.caller(), acl.Write, acl.Topic) || s.authorizeCluster(c, acl.IdempotentWrite)
}

// actsForCluster reports whether the caller is a node or has CLUSTER_ACTION.
func (s *session) actsForCluster(c *call) bool {
	j := s.authorizer()
	if j == nil || c.envelope == nil && s.isPeer() {
		return true
	}
	granted := acl.Authorizer{ACLs: j.ACLs, SuperUsers: j.SuperUsers} // allow.everyone.if.no.acl.found does not make a client a node.
	return granted.Authorize(c.caller(), acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
}

// authorizedOperations returns the caller's authorized operations as a bit set.
func (s *session) authorizedOperations(c *call, t acl.ResourceType, name string) (bits int32) {
	for _, o := range acl.Operations(t) {
		if s.evaluateACLs(c, o, t, name).Allowed {
			bits |= 1 << o
		}
	}
	return bits
}

// clusterOperations returns the authorized cluster operations, or 0 if the caller may not describe the cluster.
func (s *session) clusterOperations(c *call) int32 {
	if !s.isVisible(c, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return s.authorizedOperations(c, acl.Cluster, acl.ClusterName)
}

// evaluateACLs evaluates the ACLs for the functions above. Everything is allowed if there is no authorizer, or if
// the caller is a node with the cluster key. Other nodes skip the ACLs only for the APIs that nodes need.
func (s *session) evaluateACLs(c *call, o acl.Operation, t acl.ResourceType, name string) acl.Decision {
	j := s.authorizer()
	if j == nil || c.envelope == nil && (s.opts.ClusterTLS.IsNodeCertificate(s.clusterCert) || isSentByNodes(c.Key, name) && s.isNode()) {
		return acl.Decision{Allowed: true}
	}
	return j.Authorize(c.caller(), o, t, name)
}

func (c *call) caller() acl.Client { return acl.Client{User: c.user, Host: c.host} }

// addressOf returns a client's IP address, or the zero Addr if it is not on TCP. It strips the IPv6 zone, which
// would keep the address from matching any ACL host.
func addressOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap().WithZone("")
	}
	return netip.Addr{}
}

// run checks the API's required cluster permission and then handles the request.
func (s *session) run(op *operation, c *call) {
	if op.needs == 0 || s.authorizeCluster(c, op.needs) {
		op.serve(s, c)
		return
	}
	api, _ := wire.LookupAPI(c.Key)
	q := api.NewRequest()
	if err := q.ReadFrom(&s.reader, c.Version); err != nil {
		s.malformed(c.response, c.RequestHeader, err)
		return
	}
	s.reply(c, clusterDenied(c, q, "Request "+c.Key.String()+" needs "+op.needs.String()+" permission."))
}
