package kafkaapi

import (
	"net"
	"slices"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// groupInput builds the input for a group's shard.
func (s *session) groupInput(c *call, body wire.Request) group.Request {
	return group.Request{Body: body, Version: c.Version, ClientID: c.client, ClientHost: clientHost(s.conn.RemoteAddr()), Bytes: readBytes * c.bytes, CanDescribe: s.topicFilter(c)}
}

// clientHost formats a client's address as Kafka does.
func clientHost(a net.Addr) string {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return "/" + tcp.IP.String()
	}
	return "/" + a.String()
}

// submitAsMember is submitToGroup after checking READ on the group.
func (s *session) submitAsMember(c *call, id string, body wire.Request, rejected func(wire.ErrorCode) wire.Response) {
	if !s.authorize(c, acl.Read, acl.Group, id) {
		s.reply(c, rejected(wire.GroupAuthorizationFailed))
		return
	}
	s.submitToGroup(c, id, body, rejected)
}

// submitToGroup submits a request to a group's shard. rejected builds the response for an error.
func (s *session) submitToGroup(c *call, id string, body wire.Request, rejected func(wire.ErrorCode) wire.Response) {
	shard := s.groupShard(id)
	if shard < 0 {
		s.reply(c, rejected(wire.NotCoordinator))
		return
	}
	s.submit(c, s.opts.Groups, coordinatorKey{"group", id}, shard, s.groupInput(c, body), rejected)
}

// shardPart is one shard's part of a request for several groups.
type shardPart struct {
	shard        int32
	groupIndexes []int // The indexes of this shard's groups in the request.
	in           any
}

// pick returns the part's groups out of all group IDs of a request.
func (p *shardPart) pick(all []string) []string {
	ids := make([]string, len(p.groupIndexes))
	for i, at := range p.groupIndexes {
		ids[i] = all[at]
	}
	return ids
}

// byShard splits a request's groups by shard. It sets an error for each unauthorized group and leaves that group
// out. If the offsets topic does not exist, it leaves out all groups.
func (s *session) byShard(c *call, o acl.Operation, n int, group func(i int) (id string, e *int16)) (parts []shardPart) {
	var seen keyIndex[int32]
	for i := range n {
		id, e := group(i)
		if !s.authorize(c, o, acl.Group, id) {
			*e = int16(wire.GroupAuthorizationFailed)
			continue
		}
		shard := s.groupShard(id)
		if shard < 0 {
			continue
		}
		at, isNew := seen.at(shard)
		if isNew {
			parts = append(parts, shardPart{shard: shard})
		}
		parts[at].groupIndexes = append(parts[at].groupIndexes, i)
	}
	return parts
}

// gather submits all parts, passes each result to take, and responds.
func (s *session) gather(c *call, parts []shardPart, take func(p shardPart, got any, e wire.ErrorCode), whole func() wire.Response) {
	inputs := make([]shardInput, 0, len(parts))
	for _, p := range parts {
		inputs = append(inputs, shardInput{p.shard, p.in})
	}
	s.submitAll(c, s.opts.Groups, inputs, func(got []any, errs []error) wire.Response {
		for i, p := range parts {
			take(p, got[i], code(errs[i]))
		}
		return whole()
	})
}

// unique drops duplicate names, so that a small request cannot produce a huge response by repeating one.
func unique(names []string) []string {
	var seen keyIndex[string]
	return slices.DeleteFunc(names, func(name string) bool {
		_, isNew := seen.at(name)
		return !isNew
	})
}
