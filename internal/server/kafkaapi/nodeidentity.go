package kafkaapi

import (
	"errors"
	"net"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/membership/routes"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/wire"
)

// audience declares where an API, a private message or a tunnel is served. The ACLs apply in addition.
type audience struct {
	anyone config.Roles // Listeners with one of these roles serve it to every client.
	nodes  config.Roles // These serve it only to nodes.
}

// peerPolicy decides what a connection is served, by the roles of its listener and by whether it comes from a node.
type peerPolicy struct {
	*nodeView
	cluster    Cluster
	clusterTLS *clustertls.Manager

	quorumListener string
}

// serves reports whether a connection belongs to an audience.
func (p *peerPolicy) serves(conn *connection, a audience) bool {
	if conn.relayedOver != "" && (p.clusterTLS.Step() == clustertls.RejectPlain || !p.cluster.Routes().Roles(conn.relayedOver).HasAny(config.InterBrokerRole)) {
		return false // The relay must not outlive its route.
	}
	return conn.roles.HasAny(a.anyone) || p.isPeer(conn, a.nodes)
}

// isPeer reports whether a connection may act as a node in one of the given roles.
func (p *peerPolicy) isPeer(conn *connection, roles config.Roles) bool {
	return p.nodeRoles(conn).HasAny(roles)
}

// isNode is isPeer for what only Barnabas nodes do.
func (p *peerPolicy) isNode(conn *connection, roles config.Roles) bool {
	return conn.software.name == peers.SoftwareName && p.isPeer(conn, roles)
}

// nodeRoles returns the roles in which a connection may act as a node. The table in docs/operating/authentication.md#secure-the-traffic-between-nodes has
// the same rules.
func (p *peerPolicy) nodeRoles(conn *connection) config.Roles {
	switch {
	case p.cluster == nil || conn.delegated:
		return 0
	case p.clusterTLS.IsNodeCertificate(conn.clusterCert):
		return config.NodeRoles
	case p.clusterTLS.Step() == clustertls.RejectPlain, conn.sasl != nil && (!conn.sasl.authenticated || conn.byToken):
		return 0
	}
	table := p.cluster.Routes()
	offered := p.offeredRoles(conn, table)
	if offered == 0 {
		return 0
	}
	return offered & p.trustedRoles(conn, table)
}

// offeredRoles returns the node roles of a connection's listener. Only Barnabas nodes replicate over a controller listener.
func (p *peerPolicy) offeredRoles(conn *connection, table *routes.Table) config.Roles {
	if conn.roles == config.ControllerRole && conn.software.name != peers.SoftwareName {
		return config.ControllerRole
	}
	return table.Roles(conn.listener) & config.NodeRoles
}

// trustedRoles returns the roles for which a connection without the cluster key has shown enough.
//
// Nodes must reach each other before they can load the current ACLs, so it uses those in the local metadata log.
func (p *peerPolicy) trustedRoles(conn *connection, table *routes.Table) config.Roles {
	c, a := &p.config.Cluster, p.config.Authorizer
	var j *acl.Authorizer
	if a != nil {
		j = &acl.Authorizer{ACLs: table.Image().ACLs(), SuperUsers: a.Super, AllowIfNoACL: a.Open}
	}
	allows := func(user string, action acl.Action) bool {
		return j.Decide(acl.Client{User: user, Host: conn.host}, action).Allowed
	}
	isReserved := table.IsReserved(conn.listener)
	switch {
	case a != nil && allows(conn.user, acl.ActAsNode()):
		return config.NodeRoles
	case !allows(conn.user, acl.Perform(acl.ClusterAction, acl.Cluster, acl.ClusterName)):
		return 0
	// Kafka would accept every client that gets this far. Barnabas accepts only those that it cannot tell from its nodes.
	case p.hasOwnPrincipal(conn), isReserved && (a == nil || p.cluster.MetadataLoaded()):
		return config.NodeRoles
	case conn.sasl != nil:
		return rolesIf(table.ExpectsNode(conn.listener, conn.user), config.InterBrokerRole)
	case a != nil && allows(p.cluster.CertificatePrincipal(conn.listener), acl.ActAsNode()):
		return 0 // The nodes have an explicit grant, which this client lacks.
	}
	// The nodes have no credentials here. A cluster that has formed this way stays available, but a single node that
	// restricts access does not let one form.
	isExpected := table.ExpectsNode(conn.listener, "")
	switch {
	case a != nil:
		return rolesIf(isReserved || isExpected, config.NodeRoles)
	case conn.isLocal:
		return rolesIf(isExpected || !p.configs.In(p.image()).RestrictsAccess() && !c.SeparatesControllers, config.NodeRoles)
	}
	// Kafka's sample configurations replicate between machines over the listener of the clients.
	return rolesIf(isExpected && (c.Observer || !conn.roles.HasAny(config.ControllerRole)), config.InterBrokerRole)
}

// mayNamePrincipal reports whether a peer may act for any client. On Kafka, CLUSTER_ACTION allows that only on a controller
// listener. Elsewhere the peer must therefore be a broker, or have every permission anyway.
func (p *peerPolicy) mayNamePrincipal(conn *connection) bool {
	a := p.config.Authorizer
	return a == nil || slices.Contains(a.Super, "User:"+conn.user) || p.isPeer(conn, config.ControllerRole) ||
		p.hasOwnPrincipal(conn) || p.cluster.Routes().MayBeBroker(conn.listener, conn.user)
}

func rolesIf(condition bool, roles config.Roles) config.Roles {
	if condition {
		return roles
	}
	return 0
}

// hasOwnPrincipal reports whether the client has authenticated as the principal that this node uses on this listener.
func (p *peerPolicy) hasOwnPrincipal(conn *connection) bool {
	if conn.sasl != nil {
		return conn.interBrokerUser.Is(conn.user)
	}
	return conn.user != anonymous && conn.user == p.cluster.CertificatePrincipal(conn.listener)
}

// IsLocal reports whether two ends of a connection are on one machine.
func IsLocal(remote, local net.Addr) bool {
	r, ok := remote.(*net.TCPAddr)
	if !ok {
		return true // Not a network connection.
	}
	l, ok := local.(*net.TCPAddr)
	return r.IP.IsLoopback() || ok && r.IP.Equal(l.IP)
}

// claimsNode reports whether the client identifies itself as a node or uses a listener for nodes.
func (p *peerPolicy) claimsNode(conn *connection) bool {
	return !conn.delegated && (conn.software.name == peers.SoftwareName || p.config.Cluster.IsForNodes(conn.listener))
}

var errClusterKeyRequired = errors.New("api: the cluster is secured, and its nodes have the cluster.key")

// lacksClusterKey reports whether the client must present the cluster key but has not. That applies if the cluster
// requires the key, and the client identifies itself as a node or uses a dedicated listener of the quorum. Other
// listeners configured for nodes are exempt, because clients may share them.
func (p *peerPolicy) lacksClusterKey(conn *connection) bool {
	return p.clusterTLS.Step() == clustertls.RejectPlain && !p.isPeer(conn, config.NodeRoles) && !conn.delegated &&
		(conn.software.name == peers.SoftwareName || conn.listener == p.quorumListener && p.claimsNode(conn))
}

// isAdvertised reports whether ApiVersions lists an API on this connection. Node APIs are hidden from clients, which
// they would confuse. A node sees them even before it authenticates.
func (p *peerPolicy) isAdvertised(conn *connection, op *operation) bool {
	switch {
	case p.lacksClusterKey(conn):
		return op.key == wire.ApiVersionsKey
	case conn.roles.HasAny(op.anyone):
		return true
	case p.cluster == nil || !p.claimsNode(conn):
		return false
	case conn.sasl != nil:
		return p.offeredRoles(conn, p.cluster.Routes()).HasAny(op.nodes)
	}
	return p.isPeer(conn, op.nodes)
}

// sentByNodes returns the role in which nodes send each other requests of the client API k for this resource, or 0.
// Kafka would require more than CLUSTER_ACTION for these requests.
func sentByNodes(k wire.Key, resource string) config.Roles {
	switch k {
	case wire.ListOffsetsKey, wire.DescribeLogDirsKey, wire.AlterReplicaLogDirsKey:
		return config.InterBrokerRole
	case wire.DescribeQuorumKey, wire.AddRaftVoterKey:
		return config.ControllerRole
	case wire.FindCoordinatorKey: // Nodes send this request in createStateTopic.
		return rolesIf(resource == "", config.ControllerRole)
	case wire.CreateTopicsKey:
		return rolesIf(metadata.IsInternalTopic(resource), config.ControllerRole)
	}
	return 0
}
