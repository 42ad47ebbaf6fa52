package kafkaapi

import (
	"bytes"
	"context"
	"errors"
	"net"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// nodeHandler serves the requests and private messages that only nodes send.
type nodeHandler struct {
	responder *responder
	peers     *peerPolicy
	serveHTTP func(ctx context.Context, client acl.Client, request []byte) []byte
	cluster   Cluster
}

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
func (p *peerPolicy) isPeer(conn *connection) bool {
	switch {
	case p.cluster == nil || conn.delegated:
		return false
	case p.clusterTLS.IsNodeCertificate(conn.clusterCert):
		return true
	case p.clusterTLS.Step() == clustertls.RejectPlain:
		return false
	case conn.sasl != nil && (conn.interBrokerUser == nil || !conn.sasl.authenticated || conn.byToken):
		return false
	}
	c := &p.config.Cluster
	isWay := c.IsForNodes(conn.listener) || conn.listener == c.Listener
	if a := p.config.Authorizer; a != nil {
		return isWay && p.authorizesAsNode(conn, a)
	}
	if conn.sasl != nil {
		return p.isOnDedicatedListener(conn) || conn.interBrokerUser.Is(conn.user)
	}
	return p.isNodeByAddress(conn, isWay)
}

// claimsNode reports whether the client identifies itself as a node or uses a listener for nodes.
func (p *peerPolicy) claimsNode(conn *connection) bool {
	return !conn.delegated && (conn.software.name == peers.SoftwareName || p.config.Cluster.IsForNodes(conn.listener))
}

var errClusterKeyRequired = errors.New("api: the cluster is secured, and its nodes have the cluster.key")

// lacksClusterKey reports whether the client must present the cluster key but has not. That applies if the cluster
// requires the key, and the client identifies itself as a node or uses the listener that nodes use. Other listeners
// configured for nodes are exempt, because clients may share them and nodes do not use them.
func (p *peerPolicy) lacksClusterKey(conn *connection) bool {
	return p.clusterTLS.Step() == clustertls.RejectPlain && !p.isPeer(conn) && !conn.delegated &&
		(conn.software.name == peers.SoftwareName || conn.listener == p.interBrokerListener.Name && p.claimsNode(conn))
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
func (p *peerPolicy) isAdvertised(conn *connection, op *operation) bool {
	if p.lacksClusterKey(conn) {
		return op.key == wire.ApiVersionsKey
	}
	return !op.nodesOnly || p.claimsNode(conn) && (conn.interBrokerUser != nil || p.isPeer(conn) && !p.isForControllersOnly(conn, op.key))
}

// isNode reports whether the peer is a Barnabas node.
func (p *peerPolicy) isNode(conn *connection) bool {
	return conn.software.name == peers.SoftwareName && p.isPeer(conn)
}

// nodeOrClient combines two handlers: one for Barnabas nodes and one for clients.
func nodeOrClient(node, client func(*session, *call)) func(*session, *call) {
	return func(s *session, c *call) {
		if s.api.peers.isNode(&s.conn) && c.envelope == nil { // An envelope carries a client's request.
			node(s, c)
			return
		}
		client(s, c)
	}
}

// serveNodes handles a request that only nodes send.
func (h *nodeHandler) serveNodes(c *call) { h.serveNode(c, c.conn.reader.Offset()) }

// serveNode handles a node request whose body starts at offset at of the frame. That can be slow, so it runs in its
// own goroutine.
func (h *nodeHandler) serveNode(c *call, at int) {
	if h.peers.isForControllersOnly(c.conn, c.Key) {
		h.responder.malformed(c.response, c.RequestHeader, errForControllersOnly)
		return
	}
	api, _ := wire.LookupAPI(c.Key)
	q := api.NewRequest()
	var r wire.Reader
	r.Reset(bytes.Clone(c.conn.frame[at:]))
	if err := q.ReadFrom(&r, c.Version); err != nil {
		h.responder.malformed(c.response, c.RequestHeader, err)
		return
	}
	c.quotaExempt = true
	p := h.responder.newCoordinatorCall(c)
	c.conn.serving.Go(func() { p.complete(h.cluster.Serve(p.call.conn.ctx, q)) })
	p.park()
}

// isOfMetadataLog reports whether a Fetch is for the metadata log.
func isOfMetadataLog(q *wire.FetchRequest) bool {
	return len(q.Topics) == 1 && (q.Topics[0].TopicID == model.UUID(metadata.LogTopicID()) || q.Topics[0].Topic == metadata.LogTopic)
}
