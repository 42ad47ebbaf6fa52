package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/consumerlag"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ListedGroup is a group as its coordinator lists it.
type ListedGroup struct {
	Group string
	// Type is "Classic", "Consumer", "Share" or "Streams"; "" from brokers before Kafka 4.
	Type string
	// Protocol is the protocol type, such as "consumer" or "connect".
	Protocol string
	// State is the group's state, such as "Stable" or "Empty"; "" from brokers before Kafka 2.6.
	State       string
	Coordinator model.NodeID
}

// Groups lists the groups of all coordinators, sorted by name. If a coordinator is not available, it returns the groups of the others
// beside an error that wraps [ErrUnlistedCoordinator]. The groups that ACLs hide are left out without an error.
func (c *Client) Groups(ctx context.Context) ([]ListedGroup, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewListGroupsRequest()
	req.IncludeCoverage = !c.isUnchecked
	all := listing[*wire.ListGroupsResponse]{cluster.OfGroup, "groups", req, func(r *wire.ListGroupsResponse) coverage {
		return coverage{r.StatePartitionCount, r.ListedPartitions, r.LeaderlessPartitions, r.OfflineNodes}
	}}

	var groups []ListedGroup
	var failed Errors
	err := all.run(ctx, c, func(id model.NodeID, resp *wire.ListGroupsResponse) {
		failed.add(id, "groups", resp.ErrorCode, nil)
		for _, g := range resp.Groups {
			groups = append(groups, ListedGroup{g.GroupID, g.GroupType, g.ProtocolType, g.GroupState, id})
		}
	})
	failed.join(model.NoNode, err)
	slices.SortFunc(groups, func(a, b ListedGroup) int { return strings.Compare(a.Group, b.Group) })
	return groups, failed.orNil()
}

// Group describes a group and its members.
type Group struct {
	Group string
	// Type is "Classic" or "Consumer".
	Type  string
	State string
	// Epoch is the group epoch, and Strategy the name of the assignor.
	Epoch    int32
	Strategy string
	Members  []Member
	// Protocol is the protocol type, as in [ListedGroup]. It is "" for a group that only stores offsets. Only [Client.Group] sets it.
	Protocol string
}

// Member is a member of a group.
type Member struct {
	ID         string
	Instance   string // the group.instance.id of a static member, else ""
	Client     string // client.id
	Host       string
	Subscribed []string
	Assigned   []model.Partition
}

// Group describes a consumer group of either protocol.
func (c *Client) Group(ctx context.Context, group string) (Group, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewConsumerGroupDescribeRequest()
	req.GroupIDs = []string{group}
	resp, err := sendToCoordinator[*wire.ConsumerGroupDescribeResponse](ctx, c, cluster.OfGroup, group, "group "+group, req)
	if err == nil && len(resp.Groups) == 1 {
		g := &resp.Groups[0]
		code := wire.ErrorCode(g.ErrorCode)
		if code == wire.None {
			return consumerGroup(g), nil
		}
		if code != wire.GroupIDNotFound && code != wire.UnsupportedVersion {
			return Group{}, &Error{model.NoNode, "group " + group, cluster.ResponseError(g.ErrorCode, g.ErrorMessage)}
		}
	}
	if err != nil && (ctx.Err() != nil || cluster.Retriable(err)) { // Another request would only hide the cause.
		return Group{}, err
	}
	return c.classicGroup(ctx, group) // It is a classic group, or the broker supports no others.
}

func consumerGroup(g *wire.ConsumerGroupDescribeResponseDescribedGroup) Group {
	out := Group{Group: g.GroupID, Type: "Consumer", State: g.GroupState, Epoch: g.GroupEpoch, Strategy: g.AssignorName, Protocol: "consumer"}
	for i := range g.Members {
		m := &g.Members[i]
		x := Member{ID: m.MemberID, Instance: stringOrEmpty(m.InstanceID), Client: m.ClientID, Host: m.ClientHost, Subscribed: m.SubscribedTopicNames}
		if m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex != "" {
			x.Subscribed = append(x.Subscribed, *m.SubscribedTopicRegex)
		}
		for _, t := range m.Assignment.TopicPartitions {
			for _, p := range t.Partitions {
				x.Assigned = append(x.Assigned, model.Partition{Topic: t.TopicName, Index: p})
			}
		}
		out.Members = append(out.Members, x)
	}
	return out
}

func (c *Client) classicGroup(ctx context.Context, group string) (Group, error) {
	req := wire.NewDescribeGroupsRequest()
	req.Groups = []string{group}
	resp, err := sendToCoordinator[*wire.DescribeGroupsResponse](ctx, c, cluster.OfGroup, group, "group "+group, req)
	if err != nil {
		return Group{}, err
	}
	if len(resp.Groups) != 1 {
		return Group{}, &Error{model.NoNode, "group " + group, errors.New("the response does not match the request")}
	}
	return classicGroupOf(&resp.Groups[0])
}

func classicGroupOf(g *wire.DescribeGroupsResponseDescribedGroup) (Group, error) {
	err := cluster.ResponseError(g.ErrorCode, g.ErrorMessage)
	if err == nil && g.GroupState == "Dead" { // Brokers before Kafka 4 report an unknown group this way.
		err = wire.GroupIDNotFound
	}
	if err != nil {
		return Group{}, &Error{model.NoNode, "group " + g.GroupID, err}
	}
	out := Group{Group: g.GroupID, Type: "Classic", State: g.GroupState, Strategy: g.ProtocolData, Protocol: g.ProtocolType}
	for i := range g.Members {
		m := &g.Members[i]
		x := Member{ID: m.MemberID, Instance: stringOrEmpty(m.GroupInstanceID), Client: m.ClientID, Host: m.ClientHost}
		if g.ProtocolType == "consumer" {
			x.Subscribed, x.Assigned = decodeSubscription(m.MemberMetadata), decodeAssignment(m.MemberAssignment)
		}
		out.Members = append(out.Members, x)
	}
	return out, nil
}

// decodeSubscription decodes a classic member's subscription. It returns nil if the metadata is not in the consumer
// protocol's format.
func decodeSubscription(b []byte) []string {
	s := wire.NewConsumerProtocolSubscription()
	r := wire.NewReader(b)
	r.Int16() // Skip the version: all versions start with the fields of version 0.
	if len(b) == 0 || s.ReadFrom(r, 0) != nil {
		return nil
	}
	return s.Topics
}

func decodeAssignment(b []byte) (out []model.Partition) {
	a := wire.NewConsumerProtocolAssignment()
	r := wire.NewReader(b)
	r.Int16()
	if len(b) == 0 || a.ReadFrom(r, 0) != nil {
		return nil
	}
	for _, t := range a.AssignedPartitions {
		for _, p := range t.Partitions {
			out = append(out, model.Partition{Topic: t.Topic, Index: p})
		}
	}
	return out
}

// DeleteGroups deletes empty groups and their offsets.
func (c *Client) DeleteGroups(ctx context.Context, groups ...string) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	var failed Errors
	for _, group := range groups {
		req := wire.NewDeleteGroupsRequest()
		req.GroupsNames = []string{group}
		resp, err := sendToCoordinator[*wire.DeleteGroupsResponse](ctx, c, cluster.OfGroup, group, "group "+group, req)
		failed.join(model.NoNode, err)
		if err == nil {
			for i := range resp.Results {
				failed.add(model.NoNode, "group "+group, resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
			}
		}
	}
	return failed.orNil()
}

// Committed returns a group's committed offsets, which are the next offsets to consume. If stable is set, it waits
// for pending transactional offset commits.
func (c *Client) Committed(ctx context.Context, group string, stable bool) (map[model.Partition]model.Offset, error) {
	all, err := c.CommittedWithMetadata(ctx, group, stable)
	if all == nil {
		return nil, err
	}
	offsets := make(map[model.Partition]model.Offset, len(all))
	for p, x := range all {
		offsets[p] = x.Next
	}
	return offsets, err
}

// GroupOffset is a group's committed offset for one partition.
type GroupOffset struct {
	// Next is the next offset to consume. Epoch is the leader epoch of the preceding record, or model.NoEpoch.
	Next     model.Offset
	Epoch    model.Epoch
	Metadata string // The metadata string of the commit.
}

// CommittedWithMetadata is like [Client.Committed], but also returns the leader epoch and metadata.
func (c *Client) CommittedWithMetadata(ctx context.Context, group string, stable bool) (map[model.Partition]GroupOffset, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	of := "group " + group
	req := wire.NewOffsetFetchRequest()
	req.RequireStable = stable
	g := wire.Extend(&req.Groups)
	g.GroupID, g.Topics = group, nil
	resp, err := sendToCoordinator[*wire.OffsetFetchResponse](ctx, c, cluster.OfGroup, group, of, wire.UpTo{Request: req, Version: lastVersionWithTopicNames})
	if errors.As(err, new(*wire.EncodeError)) { // Before Kafka 3.0 a request names a single group.
		req.GroupID, req.Groups, req.Topics = group, nil, nil
		resp, err = sendToCoordinator[*wire.OffsetFetchResponse](ctx, c, cluster.OfGroup, group, of, req)
	}
	if err != nil {
		return nil, err
	}

	fetched := newFetchedOffsets(group)
	fetched.failed.add(model.NoNode, of, resp.ErrorCode, nil)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			fetched.add(t.Name, p.PartitionIndex, p.CommittedOffset, p.CommittedLeaderEpoch, p.Metadata, p.ErrorCode)
		}
	}
	for i := range resp.Groups {
		fetched.addGroup(&resp.Groups[i])
	}
	return fetched.found, fetched.failed.orNil()
}

// fetchedOffsets collects one group's offsets and errors from an OffsetFetch response.
type fetchedOffsets struct {
	of     string
	found  map[model.Partition]GroupOffset
	failed Errors
}

func newFetchedOffsets(group string) *fetchedOffsets {
	return &fetchedOffsets{of: "group " + group, found: map[model.Partition]GroupOffset{}}
}

func (f *fetchedOffsets) addGroup(g *wire.OffsetFetchResponseGroup) {
	f.failed.add(model.NoNode, f.of, g.ErrorCode, nil)
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			f.add(t.Name, p.PartitionIndex, p.CommittedOffset, p.CommittedLeaderEpoch, p.Metadata, p.ErrorCode)
		}
	}
}

func (f *fetchedOffsets) add(topic string, partition int32, next int64, epoch int32, metadata *string, code int16) {
	at := model.Partition{Topic: topic, Index: partition}
	if code != int16(wire.None) {
		f.failed.add(model.NoNode, f.of+", "+at.String(), code, nil)
	}
	if next >= 0 {
		f.found[at] = GroupOffset{model.Offset(next), model.Epoch(epoch), stringOrEmpty(metadata)}
	}
}

// CommittedOfEach is like [Client.CommittedWithMetadata] for groups that [Client.Groups] has listed, keyed by group name. It sends
// one request per coordinator, or one per group before Kafka 3.0.
func (c *Client) CommittedOfEach(ctx context.Context, groups []ListedGroup) (map[string]map[model.Partition]GroupOffset, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	byCoordinator := map[model.NodeID][]string{}
	for _, g := range groups {
		byCoordinator[g.Coordinator] = append(byCoordinator[g.Coordinator], g.Group)
	}

	found := make(map[string]map[model.Partition]GroupOffset, len(groups))
	errs := map[string]error{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for id, names := range byCoordinator {
		all.Go(func() {
			c.commitsAt(ctx, id, names, func(group string, commits map[model.Partition]GroupOffset, err error) {
				mu.Lock()
				defer mu.Unlock()
				errs[group] = err
				if commits != nil {
					found[group] = commits
				}
			})
		})
	}
	all.Wait()

	var failed Errors
	for _, g := range groups {
		failed.join(model.NoNode, errs[g.Group])
	}
	return found, failed.orNil()
}

// commitsAt calls each with the result of each group that one coordinator has listed.
func (c *Client) commitsAt(ctx context.Context, id model.NodeID, groups []string, each func(string, map[model.Partition]GroupOffset, error)) {
	req := wire.NewOffsetFetchRequest()
	for _, name := range groups {
		g := wire.Extend(&req.Groups)
		g.GroupID, g.Topics = name, nil
	}
	found := map[string]map[model.Partition]GroupOffset{}
	resp, nodeErr := sendToNodeOnce[*wire.OffsetFetchResponse](ctx, c, id, wire.UpTo{Request: req, Version: lastVersionWithTopicNames})
	if nodeErr == nil {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			fetched := newFetchedOffsets(g.GroupID)
			fetched.addGroup(g)
			if len(fetched.failed) == 0 {
				found[g.GroupID] = fetched.found
			}
		}
	}

	for _, name := range groups {
		switch {
		case found[name] != nil:
			each(name, found[name], nil)
		case nodeErr != nil && ctx.Err() != nil:
			each(name, nil, newError(id, "group "+name, nodeErr))
		default: // A request for one group follows a moved coordinator, and reports the error.
			commits, err := c.CommittedWithMetadata(ctx, name, false)
			each(name, commits, err)
		}
	}
}

// stringOrEmpty returns "" for a null string.
func stringOrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// lastVersionWithTopicNames is the newest version of OffsetFetch and OffsetCommit that names topics.
const lastVersionWithTopicNames = 9

// Commit sets the committed offsets of a group that has no members.
func (c *Client) Commit(ctx context.Context, group string, next map[model.Partition]model.Offset) error {
	commits := make(map[model.Partition]GroupOffset, len(next))
	for p, offset := range next {
		commits[p] = GroupOffset{Next: offset, Epoch: model.NoEpoch}
	}
	return c.CommitWithMetadata(ctx, group, commits)
}

// CommitWithMetadata is like [Client.Commit], but also sets the leader epoch and metadata.
func (c *Client) CommitWithMetadata(ctx context.Context, group string, commits map[model.Partition]GroupOffset) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewOffsetCommitRequest()
	req.GroupID = group
	byTopic(sortedKeys(commits), func(topic string, indexes []int32) {
		t := wire.Extend(&req.Topics)
		t.Name = topic
		for _, i := range indexes {
			p, at := wire.Extend(&t.Partitions), commits[model.Partition{Topic: topic, Index: i}]
			p.PartitionIndex, p.CommittedOffset, p.CommittedLeaderEpoch, p.CommittedMetadata = i, int64(at.Next), int32(at.Epoch), &at.Metadata
		}
	})
	resp, err := sendToCoordinator[*wire.OffsetCommitResponse](ctx, c, cluster.OfGroup, group, "group "+group, req)
	if err != nil {
		return err
	}
	var failed Errors
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			failed.add(model.NoNode, fmt.Sprintf("group %s, %s-%d", group, t.Name, p.PartitionIndex), p.ErrorCode, nil)
		}
	}
	return failed.orNil()
}

// DeleteOffsets deletes a group's committed offsets for partitions that it is not subscribed to.
func (c *Client) DeleteOffsets(ctx context.Context, group string, partitions ...model.Partition) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewOffsetDeleteRequest()
	req.GroupID = group
	byTopic(distinct(partitions), func(topic string, indexes []int32) {
		t := wire.Extend(&req.Topics)
		t.Name = topic
		for _, i := range indexes {
			wire.Extend(&t.Partitions).PartitionIndex = i
		}
	})
	resp, err := sendToCoordinator[*wire.OffsetDeleteResponse](ctx, c, cluster.OfGroup, group, "group "+group, req)
	if err != nil {
		return err
	}
	var failed Errors
	failed.add(model.NoNode, "group "+group, resp.ErrorCode, nil)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			failed.add(model.NoNode, fmt.Sprintf("group %s, %s-%d", group, t.Name, p.PartitionIndex), p.ErrorCode, nil)
		}
	}
	return failed.orNil()
}

// RemoveMembers removes the given members from a classic group, or all members if none is given.
func (c *Client) RemoveMembers(ctx context.Context, group string, members ...Member) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	if len(members) == 0 {
		g, err := c.Group(ctx, group)
		if err != nil {
			return err
		}
		members = g.Members
	}
	req := wire.NewLeaveGroupRequest()
	req.GroupID = group
	for _, m := range members {
		x := wire.Extend(&req.Members)
		x.MemberID = m.ID
		if m.Instance != "" { // A static member's id may have changed since.
			x.MemberID, x.GroupInstanceID = "", &m.Instance
		}
	}
	resp, err := sendToCoordinator[*wire.LeaveGroupResponse](ctx, c, cluster.OfGroup, group, "group "+group, req)
	if err != nil {
		return err
	}
	var failed Errors
	failed.add(model.NoNode, "group "+group, resp.ErrorCode, nil)
	for _, m := range resp.Members {
		name := m.MemberID
		if m.GroupInstanceID != nil {
			name = *m.GroupInstanceID
		}
		failed.add(model.NoNode, fmt.Sprintf("group %s, member %s", group, name), m.ErrorCode, nil)
	}
	return failed.orNil()
}

// Lag returns a group's consumer lag per partition, in records. Deleted records do not count. In a partition that is
// assigned to a member of a consumer group and has no committed offset, all records count. If some partitions do not
// respond, it returns the lag of the others beside the error.
//
// If a committed offset is beyond the end of its partition, the lag is negative, as in Kafka. Leave it out of a sum.
func (c *Client) Lag(ctx context.Context, group string) (map[model.Partition]int64, error) {
	next, err := c.Committed(ctx, group, false)
	if err != nil {
		return nil, err
	}
	if err := c.addAssigned(ctx, group, next); err != nil {
		return nil, err
	}
	names := topicNamesOf(sortedKeys(next))

	// One after the other, the first lookup would use up the time for an offline partition.
	var starts map[model.Partition]model.Offset
	var startsErr error
	var starting sync.WaitGroup
	starting.Go(func() { starts, startsErr = c.StartOffsets(ctx, names...) })
	ends, err := c.EndOffsets(ctx, names...)
	starting.Wait()

	lag := make(map[model.Partition]int64, len(next))
	for p, at := range next {
		start, hasStart := starts[p]
		end, hasEnd := ends[p]
		if hasStart && hasEnd {
			lag[p], _ = consumerlag.Of(at, start, end)
		}
	}
	return lag, cmp.Or(err, startsErr)
}

// addAssigned adds the assigned partitions that have no offset in next, unless their topic is deleted or the caller
// may not describe it.
func (c *Client) addAssigned(ctx context.Context, group string, next map[model.Partition]model.Offset) error {
	isHidden := func(err error) bool {
		return errors.Is(err, wire.GroupIDNotFound) || errors.Is(err, wire.TopicAuthorizationFailed) || errors.Is(err, wire.UnknownTopicOrPartition)
	}
	g, err := c.Group(ctx, group)
	if err != nil && !isHidden(err) {
		return err
	}
	for _, m := range g.Members {
		for _, p := range m.Assigned {
			if _, committed := next[p]; committed {
				continue
			}
			if _, err := c.Cluster().Topic(ctx, p.Topic); !isHidden(err) {
				next[p] = model.NoOffset
			}
		}
	}
	return nil
}

// sortedKeys returns the keys of a map, sorted by topic and partition.
func sortedKeys[V any](of map[model.Partition]V) []model.Partition {
	return sortPartitions(maps.Keys(of))
}

// sortPartitions sorts partitions by topic and index.
func sortPartitions(parts iter.Seq[model.Partition]) []model.Partition {
	return slices.SortedFunc(parts, func(a, b model.Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// distinct returns the partitions in order, and without the duplicates that brokers reject.
func distinct(parts []model.Partition) []model.Partition {
	return slices.Compact(sortPartitions(slices.Values(parts)))
}

func topicNamesOf(parts []model.Partition) (names []string) {
	byTopic(parts, func(topic string, _ []int32) { names = append(names, topic) })
	return names
}
