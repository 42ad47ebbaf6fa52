package kafkaapi

import (
	"net"
	"slices"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// groupQuestion builds the input for a group's shard.
func (s *session) groupQuestion(c *call, body wire.Request) group.Request {
	return group.Request{Body: body, Version: c.Version, ClientID: c.client, ClientHost: clientHost(s.conn.RemoteAddr()), Bytes: readBytes * c.bytes, CanDescribe: s.looker(c)}
}

// clientHost is an address as Kafka shows it.
func clientHost(a net.Addr) string {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return "/" + tcp.IP.String()
	}
	return "/" + a.String()
}

// askMember is askGroup after checking READ on the group.
func (s *session) askMember(c *call, id string, body wire.Request, refused func(wire.ErrorCode) wire.Response) {
	if !s.may(c, acl.Read, acl.Group, id) {
		s.reply(c, refused(wire.GroupAuthorizationFailed))
		return
	}
	s.askGroup(c, id, body, refused)
}

// askGroup submits a request to a group's shard. rejected builds the response for an error.
func (s *session) askGroup(c *call, id string, body wire.Request, refused func(wire.ErrorCode) wire.Response) {
	shard := s.groupShard(id)
	if shard < 0 {
		s.reply(c, refused(wire.NotCoordinator))
		return
	}
	s.ask(c, s.opts.Groups, shard, s.groupQuestion(c, body), refused)
}

// part is the share of one shard in a request of several groups.
type part struct {
	shard int32
	at    []int // Which groups of the request.
	in    any
}

// byShard partitions a request's groups by shard. It leaves out unauthorized groups, whose error it sets, and all
// groups if the offsets topic does not exist.
func (s *session) byShard(c *call, o acl.Operation, n int, group func(i int) (id string, e *int16)) (parts []part) {
	var seen places[int32]
	for i := range n {
		id, e := group(i)
		if !s.may(c, o, acl.Group, id) {
			*e = int16(wire.GroupAuthorizationFailed)
			continue
		}
		shard := s.groupShard(id)
		if shard < 0 {
			continue
		}
		at, isNew := seen.at(shard)
		if isNew {
			parts = append(parts, part{shard: shard})
		}
		parts[at].at = append(parts[at].at, i)
	}
	return parts
}

// gather submits all parts, passes each result to take, and responds.
func (s *session) gather(c *call, parts []part, take func(p part, got any, e wire.ErrorCode), whole func() wire.Response) {
	questions := make([]question, 0, len(parts))
	for _, p := range parts {
		questions = append(questions, question{p.shard, p.in})
	}
	s.askAll(c, s.opts.Groups, questions, func(got []any, errs []error) wire.Response {
		for i, p := range parts {
			take(p, got[i], code(errs[i]))
		}
		return whole()
	})
}

// unique drops duplicate names, so that a small request cannot produce a huge response by repeating one.
func unique(names []string) []string {
	var seen places[string]
	return slices.DeleteFunc(names, func(name string) bool {
		_, isNew := seen.at(name)
		return !isNew
	})
}
