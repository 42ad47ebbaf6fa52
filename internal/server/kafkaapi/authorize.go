package kafkaapi

import (
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/security/uses"
)

// accessControl authorizes a call's principal by the ACLs, and audits the result.
type accessControl struct {
	*nodeView
	auditor    *auditor
	peers      *peerPolicy
	cluster    Cluster
	clusterTLS *clustertls.Manager
	uses       *uses.Table // Nil if nothing is recorded.

	cachedAuthorizer atomic.Pointer[imageAuthorizer]
}

type imageAuthorizer struct {
	image *metadata.Image
	acl.Authorizer
}

// authorizer returns the authorizer for the current ACLs, or nil if none is configured.
func (a *accessControl) authorizer() *acl.Authorizer {
	x := a.config.Authorizer
	if x == nil {
		return nil
	}
	if a.awaitsACLs() {
		return &acl.Authorizer{SuperUsers: x.Super}
	}
	image, cached := a.image(), a.cachedAuthorizer.Load()
	if cached == nil || cached.image != image {
		isInTrial := controller.IsInTrial(image, a.config, a.self)
		cached = &imageAuthorizer{image, acl.Authorizer{ACLs: image.ACLs(), SuperUsers: x.Super, AllowIfNoACL: x.Open, Trial: isInTrial}}
		a.cachedAuthorizer.Store(cached)
	}
	return &cached.Authorizer
}

func (a *accessControl) isSuperUser(c *call) bool {
	return a.config.Authorizer != nil && slices.Contains(a.config.Authorizer.Super, acl.Principal(c.user))
}

// awaitsACLs reports whether there is an authorizer whose ACLs are not loaded yet. As in Kafka, only super users are
// authorized until then.
func (a *accessControl) awaitsACLs() bool {
	return a.config.Authorizer != nil && a.cluster != nil && !a.cluster.MetadataLoaded()
}

// Every handler that reveals or changes a resource calls one of the following first.

// authorize authorizes an operation on a resource for the caller, and audits and records the result.
func (a *accessControl) authorize(c *call, o acl.Operation, t acl.ResourceType, name string) bool {
	if a.authorizer() == nil {
		a.recordUse(c, o, t, name, acl.Decision{Allowed: true})
		return true
	}
	v := a.evaluateACLs(c, o, t, name)
	if o == acl.ClusterAction {
		v.Allowed = a.actsForCluster(c)
	}
	a.auditor.audit(c, o, t, name, v)
	a.recordUse(c, o, t, name, v)
	return v.Allowed
}

func (a *accessControl) authorizeTopic(c *call, o acl.Operation, name string) bool {
	return a.authorize(c, o, acl.Topic, name)
}

func (a *accessControl) authorizeCluster(c *call, o acl.Operation) bool {
	return a.authorize(c, o, acl.Cluster, acl.ClusterName)
}

// authorizeOnController requires an operation on the cluster from the clients of a controller listener. It is for the
// APIs that a broker's listeners serve without that.
func (a *accessControl) authorizeOnController(c *call, o acl.Operation) bool {
	return a.peers.serves(c.conn, audience{anyone: config.ClientRole, nodes: config.ControllerRole}) || a.authorizeCluster(c, o)
}

// isVisible reports whether a resource appears in the caller's listings. The client did not ask for the resource by
// name, so nothing is audited.
func (a *accessControl) isVisible(c *call, t acl.ResourceType, name string) bool {
	return a.evaluateACLs(c, acl.Describe, t, name).Allowed
}

// topicFilter returns isVisible for topics as a function that outlives the call and follows ACL changes. It returns nil
// without an authorizer.
func (a *accessControl) topicFilter(c *call) func(topic string) bool {
	if a.authorizer() == nil {
		return nil
	}
	caller := c.caller()
	return func(topic string) bool {
		return a.authorizer().Authorize(caller, acl.Describe, acl.Topic, topic).Allowed
	}
}

// topicRequirement is topicFilter for a response that fails as a whole if a topic is hidden. The client needs the right then, so
// the function records a use.
func (a *accessControl) topicRequirement(c *call) func(topic string) bool {
	if a.authorizer() == nil {
		return nil
	}
	of := *c
	return func(topic string) bool {
		v := a.evaluateACLs(&of, acl.Describe, acl.Topic, topic)
		a.recordUse(&of, acl.Describe, acl.Topic, topic, v)
		return v.Allowed
	}
}

// authorizeCreate reports whether the caller may create a topic, by a cluster or a topic ACL.
func (a *accessControl) authorizeCreate(c *call, topic string) bool {
	return a.authorizeAllTopics(c, acl.Create, topic) || a.authorizeTopic(c, acl.Create, topic)
}

// authorizeAllTopics reports whether a cluster ACL grants an operation on all topics, and audits it if so.
func (a *accessControl) authorizeAllTopics(c *call, o acl.Operation, topic string) bool {
	j := a.authorizer()
	if j == nil {
		return a.authorizeTopic(c, o, topic)
	}
	v := j.AuthorizeAllTopics(c.caller(), o)
	if v.Allowed {
		a.auditor.audit(c, o, acl.Topic, topic, v)
		a.recordUse(c, o, acl.Topic, topic, v)
	}
	return v.Allowed
}

// authorizeProducerID reports whether the caller may get a producer ID: it has WRITE on some topic, or
// IDEMPOTENT_WRITE on the cluster.
func (a *accessControl) authorizeProducerID(c *call) bool {
	if j := a.authorizer(); j != nil && j.AuthorizeAny(c.caller(), acl.Write, acl.Topic) {
		// A producer that has written nothing yet must still be able to start after a trial.
		a.recordUse(c, acl.IdempotentWrite, acl.Cluster, acl.ClusterName, acl.Decision{Allowed: true})
		return true
	}
	return a.authorizeCluster(c, acl.IdempotentWrite)
}

// actsForCluster reports whether the caller is a node or has CLUSTER_ACTION.
func (a *accessControl) actsForCluster(c *call) bool {
	j := a.authorizer()
	if j == nil || c.envelope == nil && a.peers.isPeer(c.conn, config.NodeRoles) {
		return true
	}
	granted := acl.Authorizer{ACLs: j.ACLs, SuperUsers: j.SuperUsers} // allow.everyone.if.no.acl.found does not make a client a node.
	return granted.Authorize(c.caller(), acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
}

// authorizedOperations returns the caller's authorized operations as a bit set.
func (a *accessControl) authorizedOperations(c *call, t acl.ResourceType, name string) (bits int32) {
	for _, o := range acl.Operations(t) {
		if a.evaluateACLs(c, o, t, name).Allowed {
			bits |= 1 << o
		}
	}
	return bits
}

// clusterOperations returns the authorized cluster operations, or 0 if the caller may not describe the cluster.
func (a *accessControl) clusterOperations(c *call) int32 {
	if !a.isVisible(c, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return a.authorizedOperations(c, acl.Cluster, acl.ClusterName)
}

// evaluateACLs evaluates the ACLs for the functions above. Everything is allowed if there is no authorizer, or if
// the caller is a node with the cluster key. Other nodes skip the ACLs only for the APIs that nodes need.
func (a *accessControl) evaluateACLs(c *call, o acl.Operation, t acl.ResourceType, name string) acl.Decision {
	j := a.authorizer()
	if j == nil || c.envelope == nil && (a.clusterTLS.IsNodeCertificate(c.conn.clusterCert) || a.peers.isNode(c.conn, sentByNodes(c.Key, name))) {
		return acl.Decision{Allowed: true}
	}
	return j.Authorize(c.caller(), o, t, name)
}

func (c *call) caller() acl.Client { return acl.Client{User: c.user, Host: c.host, Claims: c.claims} }

// addressOf returns a client's IP address, or the zero Addr if it is not on TCP. It strips the IPv6 zone, which
// would keep the address from matching any ACL host.
func addressOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap().WithZone("")
	}
	return netip.Addr{}
}
