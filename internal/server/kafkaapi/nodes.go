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

// IsNode reports whether a connection by a listener may bring what only nodes ask. As
// long as nobody has to log in, that is one by a listener that nodes have to themselves
// or, where they share theirs with clients, one from this machine.
func IsNode(c *config.Cluster, conn *listener.Conn, name string) bool {
	return c.IsForNodes(name) || !c.OwnListener && isLocal(conn.RemoteAddr(), conn.LocalAddr())
}

// isPeer reports whether a connection may send node requests. The cluster key takes precedence over the authorizer,
// and the authorizer over the listener.
func (s *session) isPeer() bool {
	switch {
	case s.opts.Cluster == nil:
		return false
	case s.opts.Trust.Vouches(s.member):
		return true
	case s.opts.Trust.Step() == clustertls.RefusePlain:
		return false
	case s.login != nil && (s.own == nil || !s.login.known || s.byToken):
		return false
	}
	c := &s.opts.Config.Cluster
	isWay := c.IsForNodes(s.listener) || s.listener == c.Listener
	if a := s.opts.Config.Authorizer; a != nil {
		return isWay && s.authorizesAsNode(a)
	}
	if s.login != nil {
		return s.isOnDedicatedListener() || s.own.Is(s.user)
	}
	return s.isNodeByAddress(isWay)
}

// claimsNode reports whether the client is a node by its own word, or by where it came in.
func (s *session) claimsNode() bool {
	return s.software.name == peers.SoftwareName || s.opts.Config.Cluster.IsForNodes(s.listener)
}

var errShutOut = errors.New("api: the cluster is secured, and its nodes have the cluster.key")

// isShutOut reports whether the client comes as a node, or by their own listener, without the key of a cluster that
// wants it. Other listeners that are named for nodes may be those of clients, too, and nodes do not use them.
func (s *session) isShutOut() bool {
	return s.opts.Trust.Step() == clustertls.RefusePlain && !s.isPeer() &&
		(s.software.name == peers.SoftwareName || s.listener == s.nodeDoor.Name && s.claimsNode())
}

// isLocal reports whether two ends of a connection are on one machine.
func isLocal(remote, local net.Addr) bool {
	r, ok := remote.(*net.TCPAddr)
	if !ok {
		return true // It has no network.
	}
	l, ok := local.(*net.TCPAddr)
	return r.IP.IsLoopback() || ok && r.IP.Equal(l.IP)
}

// isAdvertised reports whether a connection is told of an operation. Those of nodes
// would confuse clients. A node is told before it logs in.
func (s *session) isAdvertised(op *operation) bool {
	if s.isShutOut() {
		return op.key == wire.ApiVersionsKey
	}
	return !op.nodes || s.claimsNode() && (s.own != nil || s.isPeer() && !s.isForControllersOnly(op.key))
}

// isNode reports whether a node of ours is connected.
func (s *session) isNode() bool { return s.software.name == peers.SoftwareName && s.isPeer() }

// ofNode makes an operation of two: one for nodes of ours, one for clients.
func ofNode(node, client func(*session, *call)) func(*session, *call) {
	return func(s *session, c *call) {
		if s.isNode() && c.envelope == nil { // Else a client asks, by way of a node.
			node(s, c)
			return
		}
		client(s, c)
	}
}

// serveNodes answers what only nodes ask.
func (s *session) serveNodes(c *call) { s.serveNode(c, s.reader.Offset()) }

// serveNode answers the request whose body begins somewhere in the frame. That may
// take long, so it does not hold up the reader.
func (s *session) serveNode(c *call, at int) {
	if s.isForControllersOnly(c.Key) {
		s.malformed(c.a, c.RequestHeader, errForControllersOnly)
		return
	}
	api, _ := wire.LookupAPI(c.Key)
	q := api.NewRequest()
	var r wire.Reader
	r.Reset(bytes.Clone(s.frame[at:]))
	if err := q.ReadFrom(&r, c.Version); err != nil {
		s.malformed(c.a, c.RequestHeader, err)
		return
	}
	c.free = true
	p := s.coordinated(c)
	s.serving.Go(func() { p.give(s.opts.Cluster.Serve(s.ctx, q)) })
	p.park()
}

// isOfMetadataLog reports whether a node asks for more of the metadata log.
func isOfMetadataLog(q *wire.FetchRequest) bool {
	return len(q.Topics) == 1 && (q.Topics[0].TopicID == model.UUID(metadata.LogTopicID()) || q.Topics[0].Topic == metadata.LogTopic)
}
