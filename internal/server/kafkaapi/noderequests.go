package kafkaapi

import (
	"bytes"
	"context"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/security/acl"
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

// nodeOrClient combines two handlers: one for Barnabas nodes and one for clients.
func nodeOrClient(node, client func(*session, *call)) func(*session, *call) {
	return func(s *session, c *call) {
		if s.api.peers.isNode(&s.conn, config.ControllerRole) && c.envelope == nil { // An envelope carries a client's request.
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
	api, _ := wire.LookupAPI(c.Key)
	q := api.NewRequest()
	var r wire.Reader
	r.Reset(bytes.Clone(c.conn.frame[at:]))
	if err := q.ReadFrom(&r, c.Version); err != nil {
		h.responder.malformed(c.response, c.RequestHeader, err)
		return
	}
	if !isPingOrProbe(q) && !h.peers.isPeer(c.conn, config.ControllerRole) {
		h.responder.malformed(c.response, c.RequestHeader, notServedOn(c.conn))
		return
	}
	c.quotaExempt = true
	p := h.responder.newCoordinatorCall(c)
	c.conn.serving.Go(func() { p.complete(h.cluster.Serve(p.call.conn.ctx, q)) })
	p.park()
}

// isPingOrProbe reports whether a request only has the form of a heartbeat. Brokers send these to each other too.
func isPingOrProbe(q wire.Request) bool {
	h, ok := q.(*wire.BrokerHeartbeatRequest)
	return ok && (h.LookAt >= 0 || nodehealth.IsPing(h))
}

// isOfMetadataLog reports whether a Fetch is for the metadata log.
func isOfMetadataLog(q *wire.FetchRequest) bool {
	return len(q.Topics) == 1 && (q.Topics[0].TopicID == model.UUID(metadata.LogTopicID()) || q.Topics[0].Topic == metadata.LogTopic)
}
