package kafkaapi

import (
	"net"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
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

// askGroup submits a request to a group's shard. refused builds the response for an error.
func (s *session) askGroup(c *call, id string, body wire.Request, refused func(wire.ErrorCode) wire.Response) {
	shard := s.groupShard(id)
	if shard < 0 {
		s.reply(c, refused(wire.NotCoordinator))
		return
	}
	s.ask(c, s.opts.Groups, shard, s.groupQuestion(c, body), refused)
}

func (s *session) joinGroup(c *call, q *wire.JoinGroupRequest) {
	member, version := strings.Clone(q.MemberID), c.Version // A join may wait a long time and must not retain the frame.
	s.askMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewJoinGroupResponse()
		r.ErrorCode, r.MemberID = int16(e), member
		if e == wire.GroupAuthorizationFailed {
			r.MemberID, r.ProtocolName = "", nil
		}
		if version < 7 {
			r.ProtocolName = new("")
		}
		return r
	})
}

func (s *session) syncGroup(c *call, q *wire.SyncGroupRequest) {
	s.askMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewSyncGroupResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

func (s *session) heartbeat(c *call, q *wire.HeartbeatRequest) {
	s.askMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewHeartbeatResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

func (s *session) leaveGroup(c *call, q *wire.LeaveGroupRequest) {
	s.askMember(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response {
		r := wire.NewLeaveGroupResponse()
		r.ErrorCode = int16(e)
		return r
	})
}

func (s *session) consumerGroupHeartbeat(c *call, q *wire.ConsumerGroupHeartbeatRequest) {
	refused := func(e wire.ErrorCode) wire.Response {
		r := wire.NewConsumerGroupHeartbeatResponse()
		r.ErrorCode = int16(e)
		return r
	}
	if !s.takesConsumers() {
		s.reply(c, refused(wire.UnsupportedVersion))
		return
	}
	if !s.may(c, acl.Read, acl.Group, q.GroupID) {
		s.reply(c, refused(wire.GroupAuthorizationFailed))
		return
	}
	for _, topic := range q.SubscribedTopicNames {
		if !s.mayTopic(c, acl.Describe, topic) {
			s.reply(c, refused(wire.TopicAuthorizationFailed))
			return
		}
	}
	s.askGroup(c, q.GroupID, q, refused)
}

// takesConsumers reports whether the consumer group protocol is enabled. If not, clients get that error whether or
// not a coordinator exists.
func (s *session) takesConsumers() bool {
	return group.ConsumerProtocolEnabled(&s.opts.Config.Coordinators.Groups, s.opts.Metadata.Image())
}

func (s *session) offsetCommit(c *call, q *wire.OffsetCommitRequest) {
	refused := func(topics []wire.OffsetCommitRequestTopic, e wire.ErrorCode) *wire.OffsetCommitResponse {
		r := wire.NewOffsetCommitResponse()
		for i := range topics {
			x := wire.Extend(&r.Topics)
			x.Name, x.TopicID = topics[i].Name, topics[i].TopicID
			for j := range topics[i].Partitions {
				y := wire.Extend(&x.Partitions)
				y.PartitionIndex, y.ErrorCode = topics[i].Partitions[j].PartitionIndex, int16(e)
			}
		}
		return r
	}
	if !s.may(c, acl.Read, acl.Group, q.GroupID) {
		s.reply(c, refused(q.Topics, wire.GroupAuthorizationFailed))
		return
	}
	allowed, denied := divide(s, c, acl.Read, q.Topics, func(t *wire.OffsetCommitRequestTopic) (string, model.TopicID) { return t.Name, t.TopicID })
	if len(denied) > 0 {
		none := refused(denied, wire.TopicAuthorizationFailed)
		if len(allowed) == 0 {
			s.reply(c, none)
			return
		}
		c.amend = func(r wire.Response) {
			of := r.(*wire.OffsetCommitResponse)
			of.Topics = append(of.Topics, none.Topics...)
		}
	}
	q.Topics = allowed
	s.askGroup(c, q.GroupID, q, func(e wire.ErrorCode) wire.Response { return refused(q.Topics, e) })
}

func (s *session) offsetDelete(c *call, q *wire.OffsetDeleteRequest) {
	refused := func(e wire.ErrorCode) wire.Response {
		r := wire.NewOffsetDeleteResponse()
		r.ErrorCode = int16(e)
		return r
	}
	if !s.may(c, acl.Delete, acl.Group, q.GroupID) {
		s.reply(c, refused(wire.GroupAuthorizationFailed))
		return
	}
	allowed, denied := divide(s, c, acl.Read, q.Topics, func(t *wire.OffsetDeleteRequestTopic) (string, model.TopicID) { return t.Name, model.TopicID{} })
	if q.Topics = allowed; len(denied) > 0 {
		c.amend = func(r wire.Response) {
			of := r.(*wire.OffsetDeleteResponse)
			if of.ErrorCode != 0 {
				return
			}
			for i := range denied {
				x := wire.Extend(&of.Topics)
				x.Name = denied[i].Name
				for _, p := range denied[i].Partitions {
					y := wire.Extend(&x.Partitions)
					y.PartitionIndex, y.ErrorCode = p.PartitionIndex, int16(wire.TopicAuthorizationFailed)
				}
			}
		}
	}
	s.askGroup(c, q.GroupID, q, refused)
}

// firstBatchedFetch is the first OffsetFetch of several groups.
const firstBatchedFetch = 8

func (s *session) offsetFetch(c *call, q *wire.OffsetFetchRequest) {
	if c.Version >= firstBatchedFetch {
		s.offsetFetches(c, q)
		return
	}
	var seen places[offsetPlace]
	for i := range q.Topics {
		t := &q.Topics[i]
		t.PartitionIndexes = onceEach(&seen, offsetPlace{topic: t.Name}, t.PartitionIndexes)
	}
	version := c.Version // The call is reused before the shard responds.
	refused := func(e wire.ErrorCode) wire.Response {
		r := wire.NewOffsetFetchResponse()
		r.ErrorCode = int16(e)
		if version >= 2 {
			return r
		}
		for i := range q.Topics { // There is no other place for the error.
			x := wire.Extend(&r.Topics)
			x.Name = q.Topics[i].Name
			for _, p := range q.Topics[i].PartitionIndexes {
				y := wire.Extend(&x.Partitions)
				y.PartitionIndex, y.CommittedOffset, y.Metadata, y.ErrorCode = p, -1, new(""), int16(e)
			}
		}
		return r
	}
	if !s.may(c, acl.Describe, acl.Group, q.GroupID) {
		s.reply(c, refused(wire.GroupAuthorizationFailed))
		return
	}
	s.hideOffsets(c, q)
	s.askGroup(c, q.GroupID, q, refused)
}

// offsetPlace is a partition of which an offset is wanted.
type offsetPlace struct {
	topic string
	id    wire.UUID
	index int32
}

// onceEach drops duplicate partitions of a topic. Otherwise each four-byte repeat would return the partition's
// whole offset metadata again.
func onceEach(seen *places[offsetPlace], of offsetPlace, partitions []int32) []int32 {
	return slices.DeleteFunc(partitions, func(index int32) bool {
		of.index = index
		_, isNew := seen.at(of)
		return !isNew
	})
}

// oneEach removes duplicate groups and partitions from a request.
func oneEach(groups []wire.OffsetFetchRequestGroup) []wire.OffsetFetchRequestGroup {
	var seen places[string]
	groups = slices.DeleteFunc(groups, func(g wire.OffsetFetchRequestGroup) bool {
		_, isNew := seen.at(g.GroupID)
		return !isNew
	})
	for i := range groups {
		var seen places[offsetPlace]
		for j := range groups[i].Topics {
			t := &groups[i].Topics[j]
			t.PartitionIndexes = onceEach(&seen, offsetPlace{topic: t.Name, id: t.TopicID}, t.PartitionIndexes)
		}
	}
	return groups
}

// offsetFetches asks the shard of each group.
func (s *session) offsetFetches(c *call, q *wire.OffsetFetchRequest) {
	q.Groups = oneEach(q.Groups)
	r := wire.NewOffsetFetchResponse()
	for i := range q.Groups {
		x := wire.Extend(&r.Groups)
		x.GroupID, x.ErrorCode = q.Groups[i].GroupID, int16(wire.NotCoordinator)
	}
	parts := s.byShard(c, acl.Describe, len(q.Groups), func(i int) (string, *int16) { return q.Groups[i].GroupID, &r.Groups[i].ErrorCode })
	s.hideGroupOffsets(c, q.Groups)
	for i := range parts {
		one := wire.NewOffsetFetchRequest()
		one.RequireStable = q.RequireStable
		for _, at := range parts[i].at {
			one.Groups = append(one.Groups, q.Groups[at])
		}
		parts[i].in = s.groupQuestion(c, one)
	}
	s.gather(c, parts, func(p part, got any, e wire.ErrorCode) {
		for n, at := range p.at {
			if r.Groups[at].ErrorCode = int16(e); e == wire.None {
				r.Groups[at] = got.(*wire.OffsetFetchResponse).Groups[n]
			}
		}
	}, func() wire.Response { return r })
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

func (s *session) describeGroups(c *call, q *wire.DescribeGroupsRequest) {
	q.Groups = unique(q.Groups)
	r := wire.NewDescribeGroupsResponse()
	for i := range q.Groups {
		x := wire.Extend(&r.Groups)
		x.GroupID, x.ErrorCode = q.Groups[i], int16(wire.NotCoordinator)
	}
	parts := s.byShard(c, acl.Describe, len(q.Groups), func(i int) (string, *int16) { return q.Groups[i], &r.Groups[i].ErrorCode })
	for i := range parts {
		one := wire.NewDescribeGroupsRequest()
		for _, at := range parts[i].at {
			one.Groups = append(one.Groups, q.Groups[at])
		}
		parts[i].in = s.groupQuestion(c, one)
	}
	rights := s.groupRights(c)
	s.gather(c, parts, func(p part, got any, e wire.ErrorCode) {
		for n, at := range p.at {
			if r.Groups[at].ErrorCode = int16(e); e != wire.None {
				continue
			}
			r.Groups[at] = got.(*wire.DescribeGroupsResponse).Groups[n]
			if q.IncludeAuthorizedOperations && r.Groups[at].ErrorCode == 0 {
				r.Groups[at].AuthorizedOperations = rights(r.Groups[at].GroupID)
			}
		}
	}, func() wire.Response { return r })
}

func (s *session) consumerGroupDescribe(c *call, q *wire.ConsumerGroupDescribeRequest) {
	q.GroupIDs = unique(q.GroupIDs)
	r, missing := wire.NewConsumerGroupDescribeResponse(), wire.NotCoordinator
	if !s.takesConsumers() {
		missing = wire.UnsupportedVersion
	}
	for i := range q.GroupIDs {
		x := wire.Extend(&r.Groups)
		x.GroupID, x.ErrorCode = q.GroupIDs[i], int16(missing)
	}
	if missing == wire.UnsupportedVersion {
		s.reply(c, r)
		return
	}
	parts := s.byShard(c, acl.Describe, len(q.GroupIDs), func(i int) (string, *int16) { return q.GroupIDs[i], &r.Groups[i].ErrorCode })
	for i := range parts {
		one := wire.NewConsumerGroupDescribeRequest()
		for _, at := range parts[i].at {
			one.GroupIDs = append(one.GroupIDs, q.GroupIDs[at])
		}
		parts[i].in = s.groupQuestion(c, one)
	}
	rights, sees := s.groupRights(c), s.looker(c)
	s.gather(c, parts, func(p part, got any, e wire.ErrorCode) {
		for n, at := range p.at {
			if r.Groups[at].ErrorCode = int16(e); e != wire.None {
				continue
			}
			r.Groups[at] = got.(*wire.ConsumerGroupDescribeResponse).Groups[n]
			if sees != nil && !seesAll(&r.Groups[at], sees) {
				r.Groups[at] = hiddenGroup(r.Groups[at].GroupID)
			}
			if q.IncludeAuthorizedOperations && r.Groups[at].ErrorCode == 0 {
				r.Groups[at].AuthorizedOperations = rights(r.Groups[at].GroupID)
			}
		}
	}, func() wire.Response { return r })
}

func (s *session) deleteGroups(c *call, q *wire.DeleteGroupsRequest) {
	q.GroupsNames = unique(q.GroupsNames)
	r := wire.NewDeleteGroupsResponse()
	for i := range q.GroupsNames {
		x := wire.Extend(&r.Results)
		x.GroupID, x.ErrorCode = q.GroupsNames[i], int16(wire.NotCoordinator)
	}
	parts := s.byShard(c, acl.Delete, len(q.GroupsNames), func(i int) (string, *int16) { return q.GroupsNames[i], &r.Results[i].ErrorCode })
	for i := range parts {
		one := wire.NewDeleteGroupsRequest()
		for _, at := range parts[i].at {
			one.GroupsNames = append(one.GroupsNames, q.GroupsNames[at])
		}
		parts[i].in = s.groupQuestion(c, one)
	}
	s.gather(c, parts, func(p part, got any, e wire.ErrorCode) {
		for n, at := range p.at {
			if r.Results[at].ErrorCode = int16(e); e == wire.None {
				r.Results[at] = got.(*wire.DeleteGroupsResponse).Results[n]
			}
		}
	}, func() wire.Response { return r })
}

// unique drops duplicate names, so that a small request cannot produce a huge response by repeating one.
func unique(names []string) []string {
	var seen places[string]
	return slices.DeleteFunc(names, func(name string) bool {
		_, isNew := seen.at(name)
		return !isNew
	})
}

// listGroups queries all shards. If one is loading, the response has an error and the groups of the others.
func (s *session) listGroups(c *call, q *wire.ListGroupsRequest) {
	var parts []part
	for _, shard := range s.opts.Groups.Shards() {
		parts = append(parts, part{shard: shard, in: s.groupQuestion(c, q)})
	}
	r, sees := wire.NewListGroupsResponse(), s.groupLooker(c)
	s.gather(c, parts, func(_ part, got any, e wire.ErrorCode) {
		if e == wire.NotCoordinator {
			return // It has moved: another broker lists its groups.
		}
		if e != wire.None {
			r.ErrorCode = int16(e)
			return
		}
		of := got.(*wire.ListGroupsResponse)
		if of.ErrorCode != 0 {
			r.ErrorCode = of.ErrorCode
		}
		for _, g := range of.Groups {
			if sees(g.GroupID) {
				r.Groups = append(r.Groups, g)
			}
		}
	}, func() wire.Response { return r })
}
