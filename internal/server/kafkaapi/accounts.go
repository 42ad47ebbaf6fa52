package kafkaapi

import (
	"hash/crc32"
	"strings"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/quota/accounts"
	"github.com/barnabas-log/barnabas/wire"
)

// payer is whom the listener charges for a connection's work. Only Handle uses it.
type payer struct {
	isKnown, isNode bool
	user            string
	client          string // A copy of the latest client id, which outlives the request.
}

// isCurrent reports whether the listener knows the sender of a request with this client id.
func (p *payer) isCurrent(client string) bool { return p.isKnown && p.client == client }

// identify tells the listener whose connection it is, as far as that is known. It returns false if the connection
// must end.
func (s *session) identify(client string) bool {
	conn, p := &s.conn, &s.conn.payer
	if p.client != client {
		p.client, p.isKnown = strings.Clone(client), false
	}
	switch {
	case p.isNode:
		p.isKnown = true
		return true
	case conn.sasl != nil && !conn.sasl.authenticated:
		return true
	case s.api.peers.isNode(conn, config.NodeRoles):
		conn.identifyNode()
		return true
	case p.isKnown && p.user == conn.user:
		return true
	}
	p.isKnown, p.user = true, conn.user
	if conn.isCommandAtNode() {
		conn.socket.ExemptFromLimits()
	}
	return conn.socket.IdentifyClient(p.user, p.client)
}

// identifyNode gives a connection the priority of a node. The caller has checked that its peer may act as one.
func (conn *connection) identifyNode() {
	if !conn.payer.isNode {
		conn.payer.isNode = true
		conn.socket.IdentifyNode()
	}
}

// countRequest counts the kinds of requests that show a client's usual mistakes.
func (s *session) countRequest(k wire.Key, body []byte, counts *accounts.Counts) {
	switch k {
	case wire.ProduceKey:
		counts.Produces++
	case wire.FetchKey, wire.ShareFetchKey:
		counts.Fetches++
	case wire.MetadataKey:
		counts.MetadataRequests++
	case wire.InitProducerIDKey:
		counts.ProducerIDs++
	case wire.OffsetCommitKey:
		previous := s.lastCommit
		if s.lastCommit = crc32.ChecksumIEEE(body); s.lastCommit == previous {
			counts.RepeatedCommits++
		}
	}
}

// countJoin counts a group's request if a member joins with it.
func countJoin(c *call, group string, body wire.Request) {
	isJoin := false
	switch q := body.(type) {
	case *wire.JoinGroupRequest:
		isJoin = q.MemberID != "" || q.GroupInstanceID != nil || c.Version < firstJoinWithKnownMember
	case *wire.ConsumerGroupHeartbeatRequest:
		isJoin = q.MemberEpoch == 0
	case *wire.ShareGroupHeartbeatRequest:
		isJoin = q.MemberEpoch == 0
	case *wire.StreamsGroupHeartbeatRequest:
		isJoin = q.MemberEpoch == 0
	}
	if isJoin {
		c.meter.Joined(group)
	}
}

// firstJoinWithKnownMember is the first JoinGroup version in which a new member first asks for its id (KIP-394).
const firstJoinWithKnownMember = 4

// idleTopicsInterval is how often a consumer's account learns of the topics that have no records for it. Doing so for each
// fetch would cost a consumer of many topics too much.
const idleTopicsInterval = 2 * time.Second

// idleTopics is the time at which a connection's fetch last named all its topics, in Unix nanoseconds.
type idleTopics struct{ last atomic.Int64 }

// isDue reports whether this fetch must name all its topics.
func (t *idleTopics) isDue(now time.Time) bool {
	if time.Duration(now.UnixNano()-t.last.Load()).Abs() < idleTopicsInterval {
		return false
	}
	t.last.Store(now.UnixNano())
	return true
}

// clientReport returns this node's clients.
func (x *responder) clientReport(q accounts.Query) *accounts.Report {
	return x.throttle.accounts.Report(q, time.Now()) // The listener dates the counts by this clock.
}
