package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller/active"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// cluster sends and serves inter-broker requests. It implements [kafkaapi.Cluster]. A single node has no
// connections.
type cluster struct {
	b *Broker
	// nodes carries everything except replica fetches. Those long-poll and responses are ordered, so they use
	// copies. Replicas that are catching up use aside, so that their large fetches delay no others.
	nodes, copies, aside *peers.Peers
	// monitoring carries lag queries, so that a slow one delays no other request.
	monitoring *peers.Peers
	active     *active.Controller
	epoch      atomic.Int64 // Broker epoch, or a dedicated controller's registration offset; -1 until the node is registered.
	// heard is the send time of the last heartbeat that a controller acknowledged, or nil.
	heard atomic.Pointer[time.Time]
}

// askAgain is the backoff before a request to the controller is retried.
const askAgain = 50 * time.Millisecond

func newCluster(b *Broker) *cluster {
	o := b.calling(fmt.Sprintf("node-%d", b.self()))
	o.RequestTimeout = b.config.Cluster.Fetch.Timeout
	c := &cluster{b: b, nodes: peers.New(o), monitoring: peers.New(o)}
	o.Reuse = true // Each node has a single replica fetcher.
	c.copies, c.aside = peers.New(o), peers.New(o)
	c.epoch.Store(-1)
	return c
}

func (c *cluster) close() {
	c.nodes.Close()
	c.copies.Close()
	c.aside.Close()
	c.monitoring.Close()
}

func (c *cluster) redial() {
	c.nodes.Redial()
	c.copies.Redial()
	c.aside.Redial()
	c.monitoring.Redial()
}

// Leads implements [kafkaapi.Cluster].
func (c *cluster) Leads() bool {
	_, leads := c.b.quorum.Leads()
	return leads
}

// BrokerEpoch implements [kafkaapi.Cluster].
func (c *cluster) BrokerEpoch() int64 { return c.epoch.Load() }

// Everywhere implements [kafkaapi.Cluster].
func (c *cluster) Everywhere(ctx context.Context) error {
	if !hasOthers(c.b.quorum.Image()) {
		return nil
	}
	return c.active.AwaitPropagation(ctx)
}

// Status implements [kafkaapi.Cluster].
func (c *cluster) Status() quorum.Status { return c.b.quorum.Status() }

// isForController reports whether the active controller serves this inter-broker request.
func isForController(k wire.Key) bool {
	switch k {
	case wire.BrokerRegistrationKey, wire.BrokerHeartbeatKey, wire.AlterPartitionKey, wire.AllocateProducerIDsKey, wire.AssignReplicasToDirsKey,
		wire.ControllerRegistrationKey:
		return true
	}
	return false
}

// Serve implements [kafkaapi.Cluster]. A joining node may know the address of any node, so registrations are
// forwarded to the controller.
func (c *cluster) Serve(ctx context.Context, q wire.Request) wire.Response {
	if q, ok := q.(*wire.EnvelopeRequest); ok {
		if kafkaapi.IsLagQuery(q.RequestData) {
			return c.serveLagQuery(q.RequestData)
		}
		if clustertls.IsQuestion(q.RequestData) {
			return &wire.EnvelopeResponse{ResponseData: c.b.answerTrust(q.RequestData)}
		}
		return introduce(q, func(bootstrap.Status) bootstrap.Status { return c.b.status() })
	}
	if !isForController(q.Key()) {
		c.b.noticeWiped(q)
		answer := c.b.quorum.Serve(ctx, q)
		c.b.noticeRestored(q, answer)
		return answer
	}
	if h, ok := q.(*wire.BrokerHeartbeatRequest); ok && h.LookAt >= 0 {
		return c.serveLook(ctx, model.NodeID(h.LookAt))
	}
	if q.Key() == wire.BrokerRegistrationKey && !c.Leads() {
		if answer, err := c.b.quorum.Ask(ctx, q); err == nil {
			return answer
		}
	}
	return c.active.Serve(ctx, q)
}

// errHere means that this node has become the controller and can handle the request locally.
var errHere = errors.New("broker: this node is the controller")

// Ask implements [kafkaapi.Cluster].
func (c *cluster) Ask(ctx context.Context, q wire.Request) (wire.Response, error) {
	for {
		answer, err := c.askOnce(ctx, q)
		if errors.Is(err, errHere) || err == nil && !isMisled(answer) {
			return answer, err
		}
		if pause(ctx, askAgain); ctx.Err() != nil {
			return nil, cmp.Or(err, quorum.ErrNoLeader)
		}
	}
}

func (c *cluster) askOnce(ctx context.Context, q wire.Request) (wire.Response, error) {
	switch {
	case !c.Leads():
		return c.b.quorum.Ask(ctx, q)
	case isForController(q.Key()):
		return c.active.Serve(ctx, q), nil
	}
	return nil, errHere
}

// isMisled reports whether a response has a NOT_CONTROLLER error.
func isMisled(answer wire.Response) (misled bool) {
	answer.EachError(func(e wire.ErrorCode) { misled = misled || e == wire.NotController })
	return misled
}

// AskNode implements [kafkaapi.Cluster].
func (c *cluster) AskNode(ctx context.Context, id model.NodeID, q wire.Request) (wire.Response, error) {
	return c.askNode(ctx, c.nodes, id, q)
}

// copyFrom sends a replica fetcher's request to a partition leader.
func (c *cluster) copyFrom(ctx context.Context, id model.NodeID, q wire.Request) (wire.Response, error) {
	return c.askNode(ctx, c.copies, id, q)
}

// copyAside is copyFrom for partitions that have to catch up.
func (c *cluster) copyAside(ctx context.Context, id model.NodeID, q wire.Request) (wire.Response, error) {
	return c.askNode(ctx, c.aside, id, q)
}

func (c *cluster) askNode(ctx context.Context, by *peers.Peers, id model.NodeID, q wire.Request) (wire.Response, error) {
	at, err := addressOf(c.b.quorum.Image(), id, c.b.config.Cluster.Ways())
	if err != nil {
		return nil, err
	}
	return by.Ask(ctx, at, q)
}

// forget cancels requests to nodes that have re-registered, possibly at another address. The old incarnation may
// have died silently, and a replica fetcher would wait for it while the new one leads.
func (c *cluster) forget(was, is *metadata.Image) {
	ways := c.b.config.Cluster.Ways()
	for _, old := range was.Brokers() {
		at, err := addressOf(was, old.ID, ways)
		if next := is.Broker(old.ID); err != nil || next != nil && next.Epoch == old.Epoch {
			continue
		}
		c.copies.Forget(at)
		c.aside.Forget(at)
		c.monitoring.Forget(at)
		if now, err := addressOf(is, old.ID, ways); err != nil || now != at {
			c.nodes.Forget(at)
		}
	}
}

// addressOf returns a node's address on the first of the given listeners that it has.
func addressOf(image *metadata.Image, id model.NodeID, ways []string) (string, error) {
	if b := image.Node(id); b != nil {
		if e, ok := reached(b.Endpoints, ways); ok {
			return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))), nil
		}
	}
	return "", fmt.Errorf("broker: no address of node %d is known for the listeners %s", id, strings.Join(ways, ", "))
}

// reached returns the endpoint of the first listener in ways that exists.
func reached(endpoints []metadata.Endpoint, ways []string) (metadata.Endpoint, bool) {
	for _, w := range ways {
		if i := slices.IndexFunc(endpoints, func(e metadata.Endpoint) bool { return e.Listener == w }); i >= 0 {
			return endpoints[i], true
		}
	}
	return metadata.Endpoint{}, false
}

// CatchUp implements [kafkaapi.Cluster].
func (c *cluster) CatchUp(ctx context.Context) error {
	q := wire.NewDescribeQuorumRequest()
	t := wire.Extend(&q.Topics)
	t.TopicName = metadata.LogTopic
	wire.Extend(&t.Partitions).PartitionIndex = 0
	answer, err := c.Ask(ctx, q)
	if errors.Is(err, errHere) {
		return nil
	}
	if err != nil {
		return err
	}
	r, ok := answer.(*wire.DescribeQuorumResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return errors.New("broker: the controller did not describe the quorum")
	}
	return c.b.quorum.AwaitOffset(ctx, model.Offset(r.Topics[0].Partitions[0].HighWatermark))
}

// isSevered reports whether this node is isolated: no controller has responded within the session timeout, so
// leadership may have moved.
func (c *cluster) isSevered() bool {
	heard := c.heard.Load()
	return heard != nil && c.b.opts.Now().Sub(*heard) > c.b.config.Cluster.SessionTimeout && c.b.sendsHeartbeats()
}

// answered records that the controller acknowledged a heartbeat and considers this node alive. An isolated node
// must first catch up with the metadata before it leads again.
func (c *cluster) answered(ctx context.Context, sent time.Time) {
	if !c.isSevered() || c.CatchUp(ctx) == nil {
		c.heard.Store(&sent)
	}
}

// hasOthers reports whether a cluster has more nodes than one.
func hasOthers(image *metadata.Image) bool { return len(image.Nodes()) > 1 }
