package restproxy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func v3GroupRoutes() []route {
	const group, member = "GET /consumer-groups/{group}", "GET /consumer-groups/{group}/consumers/{consumer}"
	return []route{
		{"GET /consumer-groups", "List the consumer groups", lists(listGroups).withGaps()},
		{group, "Describe a consumer group", reads(describeGroup)},
		{group + "/consumers", "List the members of a group", reads(listMembers)},
		{member, "Describe a member", reads(describeMember)},
		{member + "/assignments", "List the partitions of a member", reads(listAssignments)},
		{member + "/assignments/{topic}/partitions/{partition}", "Describe a partition of a member", reads(describeAssignment)},
		{group + "/lags", "List the consumer lag of each partition", reads(listLags).withGaps()},
		{group + "/lags/{topic}/partitions/{partition}", "Get the consumer lag of a partition", reads(describeLag)},
		{group + "/lag-summary", "Get the total and the largest consumer lag", lagSummary()},
	}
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
func (q *request) toGroupData(g admin.Group, coordinator model.NodeID) groupData {
	at := q.groupLocation(g.Group)
	return groupData{
		groupResource{at.resource("KafkaConsumerGroup"), g.Group},
		g.Protocol == "", g.Strategy,
		strings.ToUpper(strings.Replace(g.State, "Rebalance", "_Rebalance", 1)), strings.ToUpper(g.Type),
		q.clusterLocation().child("brokers", coordinator).link(), at.part("consumers").link(), at.part("lag-summary").link(),
	}
}

func listGroups(q *request) (l list[groupData], err error) {
	all, err := q.admin().Groups(q.ctx)
	if err != nil && !incomplete.IsOutage(err) {
		return l, err
	}
	var missing incomplete.List
	missing.Add("the list of groups", err)

	all = slices.DeleteFunc(all, func(g admin.ListedGroup) bool { return g.Protocol != "" && g.Protocol != "consumer" })
	described, err := q.admin().DescribeGroups(q.ctx, all)
	failures, _ := errors.AsType[admin.Errors](err)
	for _, err := range failures {
		switch {
		case isGoneOrHidden(err): // The group was deleted meanwhile, or the caller may list it but not describe it.
		case incomplete.IsOutage(err):
			missing.Add("the state", err)
		default:
			return l, err
		}
	}
	var data []groupData
	for _, listed := range all {
		if g, isDescribed := described[listed.Group]; isDescribed {
			data = append(data, q.toGroupData(g, listed.Coordinator))
		}
	}
	if len(data) == 0 && incomplete.IsFailure(missing.Err()) {
		return l, incomplete.Because(missing.Err())
	}
	return listOf(q, "KafkaConsumerGroup", data), missing.Err()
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
	coordinator, err := q.admin().GroupCoordinator(q.ctx, g.Group)
	return q.toGroupData(g, coordinator.ID), err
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
