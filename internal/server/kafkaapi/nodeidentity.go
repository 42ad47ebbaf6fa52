package kafkaapi

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// authorizesAsNode reports whether the authorizer lets this connection send node requests.
//
// Nodes must reach each other before they can load the ACLs, so this goes by the ACLs in the local metadata log. A
// super user or an ALLOW ACL for CLUSTER_ACTION is enough. allow.everyone.if.no.acl.found is not: it would hand the
// metadata log to every client.
func (s *session) authorizesAsNode(a *config.Authorizer) bool {
	image, loaded := s.opts.Cluster.LocalImage(), s.opts.Cluster.MetadataLoaded()
	allows := func(user string, open bool) bool {
		j := acl.Judge{Rules: image.ACLs(), Super: a.Super, Open: open}
		return j.Decide(acl.Client{User: user, Host: s.host}, acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
	}
	dedicated := s.opts.Config.Cluster.IsForNodes(s.listener)
	switch {
	case allows(s.user, false):
		return true
	case !allows(s.user, a.Open):
		return false
	case s.hasOwnPrincipal(), dedicated && loaded:
		return true
	case s.login != nil || allows(s.opts.Cluster.CertificatePrincipal(s.listener), false):
		return false // Nodes can be told from clients here, and this is a client.
	}
	// Nodes themselves get in only because the authorizer is open.
	return dedicated || SharesListenerWithNodes(s.opts.Config, image, s.opts.Self)
}

// isNodeByAddress decides for a listener without SASL on a node without an authorizer.
func (s *session) isNodeByAddress(isWay bool) bool {
	c := &s.opts.Config.Cluster
	switch {
	case c.IsForNodes(s.listener):
		return true
	case !s.configs.In(s.opts.Metadata.Image()).RestrictsAccess():
		return (isWay || s.nodeDoor.Plain()) && IsNode(c, s.conn, s.listener)
	}
	return isWay && (s.hasOwnPrincipal() ||
		IsNode(c, s.conn, s.listener) && SharesListenerWithNodes(s.opts.Config, s.opts.Cluster.LocalImage(), s.opts.Self))
}

// hasOwnPrincipal reports whether the client has authenticated as the principal that this node uses on this listener.
func (s *session) hasOwnPrincipal() bool {
	if s.login != nil {
		return s.own.Is(s.user)
	}
	return s.user != anonymous && s.user == s.opts.Cluster.CertificatePrincipal(s.listener)
}

// SharesListenerWithNodes reports whether a registered node can reach this one only by a listener that clients use
// too. Unless nodes have credentials there, such a cluster has to treat clients as nodes or fall apart. It stays
// available, and the broker logs an error. A node that is alone never starts such a cluster.
func SharesListenerWithNodes(c *config.Broker, image *metadata.Image, self model.NodeID) bool {
	if c.Cluster.IsForNodes(c.Cluster.Listener) {
		return false
	}
	dedicated := func(e metadata.Endpoint) bool {
		return slices.ContainsFunc(c.NodeDoors, func(l config.Listener) bool { return l.Name == e.Listener })
	}
	return slices.ContainsFunc(image.Nodes(), func(n *metadata.Broker) bool {
		return n.ID != self && !slices.ContainsFunc(n.Endpoints, dedicated)
	})
}

// isSentByNodes reports whether nodes send each other a request of a client API about a resource. Kafka would demand
// more than CLUSTER_ACTION for these.
func isSentByNodes(k wire.Key, resource string) bool {
	switch k {
	case wire.ListOffsetsKey, wire.DescribeQuorumKey, wire.AddRaftVoterKey:
		return true
	case wire.FindCoordinatorKey: // See makeStateTopic.
		return resource == ""
	case wire.CreateTopicsKey:
		return internalTopic(resource)
	}
	return false
}
