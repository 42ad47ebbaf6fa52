package restproxy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/groups"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func v3GroupRoutes() []route {
	const group, member = "GET /consumer-groups/{group}", "GET /consumer-groups/{group}/consumers/{consumer}"
	return []route{
		{"GET /consumer-groups", "List the consumer groups", returns(listGroups)},
		{group, "Describe a consumer group", returns(describeGroup)},
		{group + "/consumers", "List the members of a group", returns(listMembers)},
		{member, "Describe a member", returns(describeMember)},
		{member + "/assignments", "List the partitions of a member", returns(listAssignments)},
		{member + "/assignments/{topic}/partitions/{partition}", "Describe a partition of a member", returns(describeAssignment)},
		{group + "/lags", "List the consumer lag of each partition", returns(listLags)},
		{group + "/lags/{topic}/partitions/{partition}", "Get the consumer lag of a partition", returns(describeLag)},
		{group + "/lag-summary", "Get the total and the largest consumer lag", returns(summarizeLag)},
	}
}

func comparePartitions(a, b model.Partition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

func (q *request) groupLocation(group string) location {
	return q.clusterLocation().child("consumer-groups", group)
}

// groupResource holds the fields common to a group and the objects that belong to it.
type groupResource struct {
	resource
	ConsumerGroupID string `json:"consumer_group_id"`
}

type groupData struct {
	groupResource
	IsSimple          bool   `json:"is_simple"`
	PartitionAssignor string `json:"partition_assignor"`
	State             string `json:"state"`
	Type              string `json:"type"`
	Coordinator       link   `json:"coordinator"`
	Consumers         link   `json:"consumers"`
	LagSummary        link   `json:"lag_summary"`
}

// toGroupData converts a group. A group that only stores offsets has no protocol, and is reported as simple.
func (q *request) toGroupData(g admin.Group, listed admin.ListedGroup) groupData {
	at := q.groupLocation(g.Group)
	return groupData{
		groupResource{at.resource("KafkaConsumerGroup"), g.Group},
		listed.Protocol == "", g.Strategy,
		strings.ToUpper(strings.Replace(g.State, "Rebalance", "_Rebalance", 1)), strings.ToUpper(g.Type),
		q.clusterLocation().child("brokers", listed.Coordinator).link(), at.part("consumers").link(), at.part("lag-summary").link(),
	}
}

func listGroups(q *request) (l list[groupData], err error) {
	all, err := q.admin().Groups(q.ctx)
	if err != nil {
		return l, err
	}
	var data []groupData
	for _, listed := range all {
		if listed.Protocol != "" && listed.Protocol != "consumer" {
			continue
		}
		switch g, err := q.admin().Group(q.ctx, listed.Group); {
		case err == nil:
			data = append(data, q.toGroupData(g, listed))
		case isGoneOrHidden(err): // The group was deleted meanwhile, or the caller may list it but not describe it.
		default:
			return l, err
		}
	}
	return listOf(q, "KafkaConsumerGroup", data), nil
}

func isGoneOrHidden(err error) bool {
	return errors.Is(err, wire.GroupIDNotFound) || errors.Is(err, wire.GroupAuthorizationFailed) || errors.Is(err, wire.TopicAuthorizationFailed)
}

func (q *request) group() (admin.Group, error) { return q.admin().Group(q.ctx, q.PathValue("group")) }

func describeGroup(q *request) (groupData, error) {
	g, err := q.group()
	if err != nil {
		return groupData{}, err
	}
	all, err := q.admin().Groups(q.ctx)
	if err != nil {
		return groupData{}, err
	}
	listed, err := findOne(all, func(l admin.ListedGroup) bool { return l.Group == g.Group }, "there is no group %q", g.Group)
	return q.toGroupData(g, listed), err
}

// memberIDs identify a member. They are empty for a partition that no member has.
type memberIDs struct {
	ConsumerID string  `json:"consumer_id"`
	InstanceID *string `json:"instance_id"`
	ClientID   string  `json:"client_id"`
}

func idsOf(m admin.Member) memberIDs { return memberIDs{m.ID, nullIfEmpty(m.Instance), m.Client} }

type memberData struct {
	groupResource
	memberIDs
	Assignments link `json:"assignments"`
}

func (q *request) toMemberData(m admin.Member) memberData {
	group := q.PathValue("group")
	at := q.groupLocation(group).child("consumers", m.ID)
	return memberData{groupResource{at.resource("KafkaConsumer"), group}, idsOf(m), at.part("assignments").link()}
}

func listMembers(q *request) (list[memberData], error) {
	g, err := q.group()
	return listOf(q, "KafkaConsumer", mapSlice(g.Members, q.toMemberData)), err
}

func (q *request) member() (admin.Member, error) {
	g, err := q.group()
	if err != nil {
		return admin.Member{}, err
	}
	id := q.PathValue("consumer")
	return findOne(g.Members, func(m admin.Member) bool { return m.ID == id }, "the group has no member %q", id)
}

func describeMember(q *request) (memberData, error) {
	m, err := q.member()
	return q.toMemberData(m), err
}

type assignmentData struct {
	groupResource
	ConsumerID  string `json:"consumer_id"`
	TopicName   string `json:"topic_name"`
	PartitionID int32  `json:"partition_id"`
	Partition   link   `json:"partition"`
	Lag         link   `json:"lag"`
}

func (q *request) lagLocation(p model.Partition) location {
	return q.groupLocation(q.PathValue("group")).child("lags", p.Topic).child("partitions", p.Index)
}

func listAssignments(q *request) (list[assignmentData], error) {
	m, err := q.member()
	group := q.PathValue("group")
	return listOf(q, "KafkaConsumerAssignment", mapSlice(m.Assigned, func(p model.Partition) assignmentData {
		at := q.groupLocation(group).child("consumers", m.ID).child("assignments", p.Topic).child("partitions", p.Index)
		return assignmentData{
			groupResource{at.resource("KafkaConsumerAssignment"), group}, m.ID, p.Topic, p.Index, q.partitionLocation(p.Topic, p.Index).link(), q.lagLocation(p).link(),
		}
	})), err
}

func (q *request) namesPartition(topic string, index int32) bool {
	return q.PathValue("topic") == topic && q.PathValue("partition") == fmt.Sprint(index)
}

func describeAssignment(q *request) (assignmentData, error) {
	all, err := listAssignments(q)
	if err != nil {
		return assignmentData{}, err
	}
	return findOne(all.Data, func(a assignmentData) bool { return q.namesPartition(a.TopicName, a.PartitionID) }, "the partition is not assigned to the member")
}

type lagData struct {
	groupResource
	TopicName     string       `json:"topic_name"`
	PartitionID   int32        `json:"partition_id"`
	CurrentOffset model.Offset `json:"current_offset"`
	LogEndOffset  model.Offset `json:"log_end_offset"`
	Lag           int64        `json:"lag"`
	Missed        int64        `json:"missed,omitempty"`
	memberIDs
}

// listLags covers the partitions that are assigned or have a committed offset.
func listLags(q *request) (l list[lagData], err error) {
	g, err := q.group()
	if err != nil {
		return l, err
	}
	offsets, err := groups.Positions(q.ctx, q.admin(), g)
	if err != nil {
		return l, err
	}
	owners := map[model.Partition]memberIDs{}
	for _, m := range g.Members {
		for _, p := range m.Assigned {
			owners[p] = idsOf(m)
		}
	}
	partitions := groups.PartitionsOf(offsets)
	starts, startsErr := q.admin().ListOffsets(q.ctx, admin.OffsetQuery{Timestamp: admin.EarliestTimestamp}, partitions...)
	ends, err := q.admin().ListOffsets(q.ctx, admin.OffsetQuery{Timestamp: admin.LatestTimestamp}, partitions...)
	groups.Measure(offsets, starts, ends)
	return listOf(q, "KafkaConsumerLag", mapSlice(offsets, func(o groups.Offset) lagData {
		p := o.Of()
		return lagData{
			groupResource{q.lagLocation(p).resource("KafkaConsumerLag"), g.Group}, p.Topic, p.Index, model.Offset(o.Offset), ends[p], o.Lag, o.Missed, owners[p],
		}
	})), cmp.Or(err, startsErr)
}

func describeLag(q *request) (lagData, error) {
	all, err := listLags(q)
	if err != nil {
		return lagData{}, err
	}
	return findOne(all.Data, func(l lagData) bool { return q.namesPartition(l.TopicName, l.PartitionID) }, "the group has no committed offset for the partition")
}

type lagSummaryData struct {
	groupResource
	MaxLagConsumerID  string  `json:"max_lag_consumer_id"`
	MaxLagInstanceID  *string `json:"max_lag_instance_id"`
	MaxLagClientID    string  `json:"max_lag_client_id"`
	MaxLagTopicName   string  `json:"max_lag_topic_name"`
	MaxLagPartitionID int32   `json:"max_lag_partition_id"`
	MaxLag            int64   `json:"max_lag"`
	TotalLag          int64   `json:"total_lag"`
	MaxLagConsumer    *link   `json:"max_lag_consumer,omitempty"`
	MaxLagPartition   link    `json:"max_lag_partition"`
}

func summarizeLag(q *request) (s lagSummaryData, err error) {
	all, err := listLags(q)
	if err != nil {
		return s, err
	}
	if len(all.Data) == 0 {
		return s, errNotFound("the group has no committed offsets")
	}
	worst := slices.MaxFunc(all.Data, func(a, b lagData) int { return cmp.Compare(a.Lag, b.Lag) })
	at := q.groupLocation(worst.ConsumerGroupID)
	s = lagSummaryData{
		groupResource:    groupResource{at.part("lag-summary").resource("KafkaConsumerGroupLagSummary"), worst.ConsumerGroupID},
		MaxLagConsumerID: worst.ConsumerID, MaxLagInstanceID: worst.InstanceID, MaxLagClientID: worst.ClientID, MaxLagTopicName: worst.TopicName,
		MaxLagPartitionID: worst.PartitionID, MaxLag: worst.Lag, MaxLagPartition: q.partitionLocation(worst.TopicName, worst.PartitionID).link(),
	}
	if worst.ConsumerID != "" {
		s.MaxLagConsumer = new(at.child("consumers", worst.ConsumerID).link())
	}
	for _, l := range all.Data {
		s.TotalLag += l.Lag
	}
	return s, nil
}
