package kafkaapi

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// authorizesAsNode reports whether the authorizer lets this connection send node requests.
//
// Nodes must reach each other before they can load the current ACLs, so this check uses the ACLs in the local
// metadata log. Being a super user or having an ALLOW ACL for CLUSTER_ACTION is enough.
// allow.everyone.if.no.acl.found alone is not enough, because it would expose the metadata log to every client.
func (s *session) authorizesAsNode(a *config.Authorizer) bool {
	image, loaded := s.opts.Cluster.LocalImage(), s.opts.Cluster.MetadataLoaded()
	allows := func(user string, open bool) bool {
		j := acl.Authorizer{ACLs: image.ACLs(), SuperUsers: a.Super, AllowIfNoACL: open}
		return j.Authorize(acl.Client{User: user, Host: s.host}, acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
	}
	dedicated := s.isOnDedicatedListener()
	switch {
	case allows(s.user, false):
		return true
	case !allows(s.user, a.Open):
		return false
	case s.hasOwnPrincipal(), dedicated && loaded:
		return true
	case s.sasl != nil || allows(s.opts.Cluster.CertificatePrincipal(s.listener), false):
		return false // On this listener, credentials distinguish nodes from clients, and this is a client.
	}
	// Even the nodes are authorized only through allow.everyone.if.no.acl.found, so decide by the listener.
	return dedicated || SharesListenerWithNodes(s.opts.Config, image, s.opts.Self)
}

// isNodeByAddress reports whether the peer counts as a node. It is used for a listener without SASL, on a node
// without an authorizer.
func (s *session) isNodeByAddress(isWay bool) bool {
	c := &s.opts.Config.Cluster
	switch {
	case s.isOnDedicatedListener():
		return true
	case len(c.Controllers) > 0 && s.listener == c.Listener && SharesListenerWithNodes(s.opts.Config, s.opts.Cluster.LocalImage(), s.opts.Self):
		return true // A broker without a controller listener replicates here, from any machine: see isForControllersOnly.
	case !s.restrictsAccess():
		return (isWay || s.interBrokerListener.Plain()) && IsNode(c, s.conn, s.listener)
	}
	return isWay && (s.hasOwnPrincipal() ||
		IsNode(c, s.conn, s.listener) && SharesListenerWithNodes(s.opts.Config, s.opts.Cluster.LocalImage(), s.opts.Self))
}

// isOnDedicatedListener reports whether the connection arrived on a listener that only nodes are expected to use.
//
// Clients often use the inter-broker listener too. If every node has a controller listener, all node traffic goes
// there, so on a node that restricts access the inter-broker listener is a client listener like any other.
func (s *session) isOnDedicatedListener() bool {
	c := s.opts.Config
	if !c.Cluster.IsForNodes(s.listener) {
		return false
	}
	return len(c.ControllerListeners) == 0 || slices.Contains(c.Cluster.Controllers, s.listener) || !s.restrictsAccess() ||
		needsInterBrokerListener(c, s.opts.Cluster.LocalImage(), s.opts.Self)
}

func (s *session) restrictsAccess() bool {
	return s.configs.In(s.opts.Metadata.Image()).RestrictsAccess()
}

var errForControllersOnly = errors.New("api: without node credentials, quorum requests and registrations must be sent to a controller listener")

// isForControllersOnly reports whether this node rejects a node request because the peer should send it to a
// controller.
//
// In Kafka's usual listener layouts, a broker may have to replicate with peers that have no credentials. Those peers
// reach the controller listeners directly. So the broker need not accept their quorum requests, or forward their
// registrations with its own credentials.
func (s *session) isForControllersOnly(k wire.Key) bool {
	c := s.opts.Config
	switch {
	case k == wire.EnvelopeKey, k == wire.BrokerHeartbeatKey: // Brokers also query each other with these.
		return false
	case s.opts.ClusterTLS.IsNodeCertificate(s.clusterCert) || s.hasOwnPrincipal():
		return false
	case c.Authorizer == nil && !c.Cluster.IsForNodes(s.listener) && !isLocal(s.conn.RemoteAddr(), s.conn.LocalAddr()):
		return true // The sender may be any client, and must not get the metadata log.
	case !c.Cluster.Observer || c.Cluster.Remote == nil || !s.restrictsAccess():
		return false
	case c.Authorizer == nil:
		return true
	}
	granted := acl.Authorizer{ACLs: s.opts.Cluster.LocalImage().ACLs(), SuperUsers: c.Authorizer.Super}
	return !granted.Authorize(acl.Client{User: s.user, Host: s.host}, acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
}

// hasOwnPrincipal reports whether the client has authenticated as the principal that this node uses on this listener.
func (s *session) hasOwnPrincipal() bool {
	if s.sasl != nil {
		return s.interBrokerUser.Is(s.user)
	}
	return s.user != anonymous && s.user == s.opts.Cluster.CertificatePrincipal(s.listener)
}

// SharesListenerWithNodes reports whether some registered node can reach this node only through a listener that
// clients use too. Unless nodes have credentials on that listener, the cluster must either treat clients as nodes or
// lose its inter-broker connections. It treats them as nodes to stay available, and the broker logs an error. A
// single node never lets a cluster form this way.
func SharesListenerWithNodes(c *config.Broker, image *metadata.Image, self model.NodeID) bool {
	return !c.Cluster.IsForNodes(c.Cluster.Listener) && needsInterBrokerListener(c, image, self)
}

// needsInterBrokerListener reports whether another registered node has none of this node's controller listeners. A
// combined Kafka node registers twice, and its broker replicates over the inter-broker listener.
func needsInterBrokerListener(c *config.Broker, image *metadata.Image, self model.NodeID) bool {
	dedicated := func(e metadata.Endpoint) bool {
		return slices.ContainsFunc(c.ControllerListeners, func(l config.Listener) bool { return l.Name == e.Listener })
	}
	return slices.ContainsFunc(slices.Concat(image.Brokers(), image.Nodes()), func(n *metadata.Broker) bool {
		return n.ID != self && !slices.ContainsFunc(n.Endpoints, dedicated)
	})
}

// isSentByNodes reports whether nodes send each other requests of the client API k for this resource. Kafka would
// require more than CLUSTER_ACTION for these requests.
func isSentByNodes(k wire.Key, resource string) bool {
	switch k {
	case wire.ListOffsetsKey, wire.DescribeQuorumKey, wire.AddRaftVoterKey:
		return true
	case wire.DescribeLogDirsKey, wire.AlterReplicaLogDirsKey: // The balancer sends these.
		return true
	case wire.FindCoordinatorKey: // Nodes send this request in createStateTopic.
		return resource == ""
	case wire.CreateTopicsKey:
		return controller.IsInternalTopic(resource)
	}
	return false
}
