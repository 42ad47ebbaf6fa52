package kafkaapi

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// peerPolicy decides whether a connection comes from another node of the cluster.
type peerPolicy struct {
	*nodeView
	cluster    Cluster
	clusterTLS *clustertls.Manager

	interBrokerListener config.Listener // The listener for inter-broker connections.
}

// authorizesAsNode reports whether the authorizer lets this connection send node requests.
//
// Nodes must reach each other before they can load the current ACLs, so this check uses the ACLs in the local
// metadata log. Being a super user or having an ALLOW ACL for CLUSTER_ACTION is enough.
// allow.everyone.if.no.acl.found alone is not enough, because it would expose the metadata log to every client.
func (p *peerPolicy) authorizesAsNode(conn *connection, a *config.Authorizer) bool {
	image, loaded := p.cluster.LocalImage(), p.cluster.MetadataLoaded()
	allows := func(user string, open bool) bool {
		j := acl.Authorizer{ACLs: image.ACLs(), SuperUsers: a.Super, AllowIfNoACL: open}
		return j.Authorize(acl.Client{User: user, Host: conn.host}, acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
	}
	dedicated := p.isOnDedicatedListener(conn)
	switch {
	case allows(conn.user, false):
		return true
	case !allows(conn.user, a.Open):
		return false
	case p.hasOwnPrincipal(conn), dedicated && loaded:
		return true
	case conn.sasl != nil || allows(p.cluster.CertificatePrincipal(conn.listener), false):
		return false // On this listener, credentials distinguish nodes from clients, and this is a client.
	}
	// Even the nodes are authorized only through allow.everyone.if.no.acl.found, so decide by the listener.
	return dedicated || SharesListenerWithNodes(p.config, image, p.self)
}

// isNodeByAddress reports whether the peer counts as a node. It is used for a listener without SASL, on a node
// without an authorizer.
func (p *peerPolicy) isNodeByAddress(conn *connection, isWay bool) bool {
	c := &p.config.Cluster
	switch {
	case p.isOnDedicatedListener(conn):
		return true
	case len(c.Controllers) > 0 && conn.listener == c.Listener && SharesListenerWithNodes(p.config, p.cluster.LocalImage(), p.self):
		return true // A broker without a controller listener replicates here, from any machine: see isForControllersOnly.
	case !p.restrictsAccess():
		return (isWay || p.interBrokerListener.Plain()) && IsNode(c, conn.socket, conn.listener)
	}
	return isWay && (p.hasOwnPrincipal(conn) ||
		IsNode(c, conn.socket, conn.listener) && SharesListenerWithNodes(p.config, p.cluster.LocalImage(), p.self))
}

// isOnDedicatedListener reports whether the connection arrived on a listener that only nodes are expected to use.
//
// Clients often use the inter-broker listener too. If every node has a controller listener, all node traffic goes
// there, so on a node that restricts access the inter-broker listener is a client listener like any other.
func (p *peerPolicy) isOnDedicatedListener(conn *connection) bool {
	c := p.config
	if !c.Cluster.IsForNodes(conn.listener) {
		return false
	}
	return len(c.ControllerListeners) == 0 || slices.Contains(c.Cluster.Controllers, conn.listener) || !p.restrictsAccess() ||
		needsInterBrokerListener(c, p.cluster.LocalImage(), p.self)
}

func (p *peerPolicy) restrictsAccess() bool {
	return p.configs.In(p.image()).RestrictsAccess()
}

var errForControllersOnly = errors.New("api: without node credentials, quorum requests and registrations must be sent to a controller listener")

// isForControllersOnly reports whether this node rejects a node request because the peer should send it to a
// controller.
//
// In Kafka's usual listener layouts, a broker may have to replicate with peers that have no credentials. Those peers
// reach the controller listeners directly. So the broker need not accept their quorum requests, or forward their
// registrations with its own credentials.
func (p *peerPolicy) isForControllersOnly(conn *connection, k wire.Key) bool {
	c := p.config
	switch {
	case k == wire.EnvelopeKey, k == wire.BrokerHeartbeatKey: // Brokers also query each other with these.
		return false
	case p.clusterTLS.IsNodeCertificate(conn.clusterCert) || p.hasOwnPrincipal(conn):
		return false
	case c.Authorizer == nil && !c.Cluster.IsForNodes(conn.listener) && !isLocal(conn.socket.RemoteAddr(), conn.socket.LocalAddr()):
		return true // The sender may be any client, and must not get the metadata log.
	case !c.Cluster.Observer || c.Cluster.Remote == nil || !p.restrictsAccess():
		return false
	case c.Authorizer == nil:
		return true
	}
	granted := acl.Authorizer{ACLs: p.cluster.LocalImage().ACLs(), SuperUsers: c.Authorizer.Super}
	return !granted.Authorize(acl.Client{User: conn.user, Host: conn.host}, acl.ClusterAction, acl.Cluster, acl.ClusterName).Allowed
}

// hasOwnPrincipal reports whether the client has authenticated as the principal that this node uses on this listener.
func (p *peerPolicy) hasOwnPrincipal(conn *connection) bool {
	if conn.sasl != nil {
		return conn.interBrokerUser.Is(conn.user)
	}
	return conn.user != anonymous && conn.user == p.cluster.CertificatePrincipal(conn.listener)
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
