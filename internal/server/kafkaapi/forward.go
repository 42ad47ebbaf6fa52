package kafkaapi

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Cluster is how requests reach the other nodes, and what they ask. All that has a
// context may wait until it ends.
type Cluster interface {
	// Leads reports whether this node is the active controller.
	Leads() bool
	// Ask asks the active controller, wherever it is, and goes on asking while there
	// is none. So what it asks may be carried out twice.
	Ask(ctx context.Context, q wire.Request) (wire.Response, error)
	// AskNode asks another node.
	AskNode(ctx context.Context, id model.NodeID, q wire.Request) (wire.Response, error)
	// CatchUp waits until this node acts on what the active controller had decided when
	// it was called.
	CatchUp(ctx context.Context) error
	// Everywhere waits until all nodes that live act on what this one, as the controller, has decided.
	Everywhere(ctx context.Context) error
	// Secure takes all nodes to a step, as the controller; with dry it only looks whether they are ready.
	Secure(ctx context.Context, to clustertls.Step, dry bool) error
	// Serve answers a request that only nodes send.
	Serve(ctx context.Context, q wire.Request) wire.Response
	// BrokerEpoch is what the cluster calls this life of the node.
	BrokerEpoch() int64
	// Status tells who keeps the metadata log.
	Status() quorum.Status
	// MetadataLoaded reports whether this node has caught up with the metadata log since it started.
	MetadataLoaded() bool
	// LocalImage is the newest image in the local metadata log. While the node starts it may be stale or uncommitted.
	LocalImage() *metadata.Image
	// CertificatePrincipal is the user that this node is at other nodes on a listener without SASL.
	CertificatePrincipal(listener string) string
}

// forwardPatience is how long a request waits for a controller: less than Kafka's
// clients wait for an answer. One that can be answered without waits for less.
const forwardPatience = 25 * time.Second

// decided makes an operation of a function that the active controller carries out,
// whichever node was asked. The function may return nil, and answer later.
func decided[Q wire.Request](serve func(*session, *call, Q) wire.Response) func(*session, *call) {
	return decidedUnless(func(*session, *call, Q) wire.Response { return nil }, serve)
}

// decidedUnless is decided, unless the node that was asked has a refusal that no other could know of.
func decidedUnless[Q wire.Request](refuse, serve func(*session, *call, Q) wire.Response) func(*session, *call) {
	return func(s *session, c *call) {
		api, _ := wire.LookupAPI(c.Key)
		q := api.NewRequest().(Q)
		if err := q.ReadFrom(&s.reader, c.Version); err != nil {
			s.malformed(c.a, c.RequestHeader, err)
			return
		}
		if r := refuse(s, c, q); r != nil {
			s.reply(c, r)
			return
		}
		if s.isElsewhere(c) && s.forward(c) {
			return
		}
		if r := serve(s, c, q); r != nil { // Without a controller it says so in its own words.
			s.reply(c, r)
		}
	}
}

// isElsewhere reports whether another node has to decide. What another node has
// forwarded goes no further.
func (s *session) isElsewhere(c *call) bool {
	return s.opts.Cluster != nil && c.envelope == nil && !s.opts.Cluster.Leads()
}

// forward passes a request on as it came, and its answer back. It reports false if
// there is no controller.
func (s *session) forward(c *call) bool {
	answer, ok := s.forwarded(bytes.Clone(s.frame), forwardPatience)
	if !ok {
		return false
	}
	if r, ok := readAnswer(c.RequestHeader, answer); ok {
		c.mute(toldIn(r)) // The controller has the count, and this node the connection.
	}
	out, start := wire.BeginFrame(c.a.Buffer())
	out = wire.EndFrame(append(out, answer...), start)
	s.stats.answered(c, s.opts.Now(), len(out))
	c.a.Send(out)
	return true
}

// forwarded has the active controller carry out a client's request, and returns its answer.
// Both are without their sizes. It reports false if there is no controller.
func (s *session) forwarded(request []byte, patience time.Duration) (answer []byte, ok bool) {
	q := wire.NewEnvelopeRequest()
	q.RequestData, q.RequestPrincipal, q.ClientHostAddress = request, principal(s.user, s.byToken), hostOf(s.conn.RemoteAddr())
	r, err := s.askController(q, patience)
	if err != nil {
		return nil, false
	}
	e, ok := r.(*wire.EnvelopeResponse)
	if !ok || e.ErrorCode != 0 {
		return nil, false
	}
	return e.ResponseData, true
}

// forwardOwn is forwarded for a request that this node has made in its client's name.
func (s *session) forwardOwn(h wire.RequestHeader, q wire.Request, patience time.Duration) (wire.Response, bool) {
	request, err := wire.AppendRequest(nil, h, q)
	if err != nil {
		return nil, false
	}
	answer, ok := s.forwarded(request[wire.FrameSizeBytes:], patience)
	if !ok {
		return nil, false
	}
	return readAnswer(h, answer)
}

// readAnswer reads what came back in an envelope.
func readAnswer(to wire.RequestHeader, answer []byte) (wire.Response, bool) {
	api, _ := wire.LookupAPI(to.Key)
	r, a := wire.NewReader(answer), api.NewRequest().NewResponse()
	_, err := wire.ReadResponseHeader(r, to.Key, to.Version)
	return a, err == nil && wire.ReadExactly(r, a, to.Version) == nil
}

// askController asks the active controller on another node, and returns when this one
// acts on what that has decided.
func (s *session) askController(q wire.Request, patience time.Duration) (wire.Response, error) {
	began := s.opts.Now()
	defer func() { s.call.idle += s.opts.Now().Sub(began) }()
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	answer, err := s.opts.Cluster.Ask(ctx, q)
	if err != nil {
		return nil, err
	}
	// The change is made, whether this node hears of it in time or not.
	_ = s.opts.Cluster.CatchUp(ctx)
	return answer, nil
}

// hostOf is an address as four or sixteen bytes.
func hostOf(a net.Addr) []byte {
	if tcp, ok := a.(*net.TCPAddr); ok {
		if v4 := tcp.IP.To4(); v4 != nil {
			return v4
		}
		return tcp.IP
	}
	return net.IPv4zero.To4()
}

// serveEnvelope carries out what a client has asked another node (KIP-590).
func (s *session) serveEnvelope(c *call) {
	q := wire.NewEnvelopeRequest()
	if err := q.ReadFrom(&s.reader, c.Version); err != nil {
		s.malformed(c.a, c.RequestHeader, err)
		return
	}
	if bootstrap.IsQuestion(q.RequestData) || clustertls.IsQuestion(q.RequestData) || IsLagQuery(q.RequestData) {
		s.reply(c, s.opts.Cluster.Serve(s.ctx, q))
		return
	}
	if !s.opts.Cluster.Leads() || s.awaitsACLs() {
		s.refuseEnvelope(c, wire.NotController)
		return
	}
	s.frame = q.RequestData
	s.reader.Reset(s.frame)
	h, err := wire.ReadRequestHeader(&s.reader)
	op := s.operations.find(h)
	if err != nil || op == nil || !op.decided {
		s.refuseEnvelope(c, wire.InvalidRequest)
		return
	}
	user, byToken, ok := userOf(q.RequestPrincipal)
	if !ok {
		s.refuseEnvelope(c, wire.PrincipalDeserializationFailure)
		return
	}
	outer := c.RequestHeader
	outer.ClientID = nil
	*c = call{RequestHeader: h, a: c.a, began: c.began, user: user, byToken: byToken, host: hostIn(q.ClientHostAddress), bytes: len(s.frame), envelope: &outer}
	if h.ClientID != nil {
		c.client = *h.ClientID
	}
	s.run(op, c)
}

// LagQueryPrefix marks an envelope in which a group coordinator asks a leader for the figures behind consumer lag. No request
// header starts like this, so an older node rejects it.
const LagQueryPrefix = "\xffbarnabas lag 1\n"

// IsLagQuery reports whether the data of an envelope is a lag query.
func IsLagQuery(data []byte) bool { return bytes.HasPrefix(data, []byte(LagQueryPrefix)) }

// hostIn reads what hostOf wrote.
func hostIn(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b)
	return a.Unmap()
}

func (s *session) refuseEnvelope(c *call, e wire.ErrorCode) {
	r := wire.NewEnvelopeResponse()
	r.ErrorCode = int16(e)
	s.reply(c, r)
}

// enclose puts an answer into the one that the forwarding node waits for. Who was the
// controller a moment ago says so outside: the other node asks again.
func (c *call) enclose(r wire.Response) (wire.Response, error) {
	e := wire.NewEnvelopeResponse()
	r.EachError(func(code wire.ErrorCode) {
		if code == wire.NotController {
			e.ErrorCode = int16(code)
		}
	})
	if e.ErrorCode != 0 {
		return e, nil
	}
	data, err := r.AppendTo(wire.AppendResponseHeader(nil, c.Key, c.Version, c.CorrelationID), c.Version)
	e.ResponseData = data
	return e, err
}
