package kafkaapi

import (
	"bytes"
	"errors"
	"net"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// IsNode reports whether a connection without authentication may send node requests. It must arrive on a listener
// reserved for nodes or, if nodes share their listener with clients, come from this machine.
//
// A broker with separate controllers also accepts connections from other machines, as in Kafka, whose sample
// configuration has a single listener. Those connections get no more access than any client of that listener: see
// isForControllersOnly.
func IsNode(c *config.Cluster, conn *listener.Conn, name string) bool {
	return c.IsForNodes(name) || !c.OwnListener && (isLocal(conn.RemoteAddr(), conn.LocalAddr()) || c.Observer && name == c.Listener)
}

// isPeer reports whether a connection may send node requests. The cluster key takes precedence over the authorizer,
// and the authorizer over the listener.
func (s *session) isPeer() bool {
	switch {
	case s.opts.Cluster == nil || s.delegated:
		return false
	case s.opts.ClusterTLS.IsNodeCertificate(s.clusterCert):
		return true
	case s.opts.ClusterTLS.Step() == clustertls.RejectPlain:
		return false
	case s.sasl != nil && (s.interBrokerUser == nil || !s.sasl.authenticated || s.byToken):
		return false
	}
	c := &s.opts.Config.Cluster
	isWay := c.IsForNodes(s.listener) || s.listener == c.Listener
	if a := s.opts.Config.Authorizer; a != nil {
		return isWay && s.authorizesAsNode(a)
	}
	if s.sasl != nil {
		return s.isOnDedicatedListener() || s.interBrokerUser.Is(s.user)
	}
	return s.isNodeByAddress(isWay)
}

// claimsNode reports whether the client identifies itself as a node or uses a listener for nodes.
func (s *session) claimsNode() bool {
	return !s.delegated && (s.software.name == peers.SoftwareName || s.opts.Config.Cluster.IsForNodes(s.listener))
}

var errClusterKeyRequired = errors.New("api: the cluster is secured, and its nodes have the cluster.key")

// lacksClusterKey reports whether the client must present the cluster key but has not. That applies if the cluster
// requires the key, and the client identifies itself as a node or uses the listener that nodes use. Other listeners
// configured for nodes are exempt, because clients may share them and nodes do not use them.
func (s *session) lacksClusterKey() bool {
	return s.opts.ClusterTLS.Step() == clustertls.RejectPlain && !s.isPeer() && !s.delegated &&
		(s.software.name == peers.SoftwareName || s.listener == s.interBrokerListener.Name && s.claimsNode())
}

// isLocal reports whether two ends of a connection are on one machine.
func isLocal(remote, local net.Addr) bool {
	r, ok := remote.(*net.TCPAddr)
	if !ok {
		return true // Not a network connection.
	}
	l, ok := local.(*net.TCPAddr)
	return r.IP.IsLoopback() || ok && r.IP.Equal(l.IP)
}

// isAdvertised reports whether ApiVersions lists an API on this connection. Node APIs are hidden from clients, which
// they would confuse. A node sees them even before it authenticates.
func (s *session) isAdvertised(op *operation) bool {
	if s.lacksClusterKey() {
		return op.key == wire.ApiVersionsKey
	}
	return !op.nodesOnly || s.claimsNode() && (s.interBrokerUser != nil || s.isPeer() && !s.isForControllersOnly(op.key))
}

// isNode reports whether the peer is a Barnabas node.
func (s *session) isNode() bool { return s.software.name == peers.SoftwareName && s.isPeer() }

// nodeOrClient combines two handlers: one for Barnabas nodes and one for clients.
func nodeOrClient(node, client func(*session, *call)) func(*session, *call) {
	return func(s *session, c *call) {
		if s.isNode() && c.envelope == nil { // An envelope carries a client's request.
			node(s, c)
			return
		}
		client(s, c)
	}
}

// serveNodes handles a request that only nodes send.
func (s *session) serveNodes(c *call) { s.serveNode(c, s.reader.Offset()) }

// serveNode handles a node request whose body starts at offset at of the frame. That can be slow, so it runs in its
// own goroutine.
func (s *session) serveNode(c *call, at int) {
	if s.isForControllersOnly(c.Key) {
		s.malformed(c.response, c.RequestHeader, errForControllersOnly)
		return
	}
	api, _ := wire.LookupAPI(c.Key)
	q := api.NewRequest()
	var r wire.Reader
	r.Reset(bytes.Clone(s.frame[at:]))
	if err := q.ReadFrom(&r, c.Version); err != nil {
		s.malformed(c.response, c.RequestHeader, err)
		return
	}
	c.quotaExempt = true
	p := s.newCoordinatorCall(c)
	s.serving.Go(func() { p.complete(s.opts.Cluster.Serve(s.ctx, q)) })
	p.park()
}

// isOfMetadataLog reports whether a Fetch is for the metadata log.
func isOfMetadataLog(q *wire.FetchRequest) bool {
	return len(q.Topics) == 1 && (q.Topics[0].TopicID == model.UUID(metadata.LogTopicID()) || q.Topics[0].Topic == metadata.LogTopic)
}
