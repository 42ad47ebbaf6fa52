package restproxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func v3TopicRoutes() []route {
	const topic, partition = " /topics/{topic}", " /topics/{topic}/partitions/{partition}"
	create := takes(createTopic)
	create.status = http.StatusCreated
	operations := parameter{name: "include_authorized_operations", jsonType: "boolean", description: "Lists what the caller may do with each topic."}
	return []route{
		{"GET /topics", "List the topics", reads(listTopicsV3).withQuery(operations)},
		{"POST /topics", "Create a topic", create},
		{"GET" + topic, "Describe a topic", reads(describeTopicV3).withQuery(operations)},
		{"PATCH" + topic, "Increase the number of partitions", takes(addPartitions)},
		{"DELETE" + topic, "Delete a topic", returns(deleteTopic)},
		{"GET" + topic + "/partitions", "List the partitions of a topic", reads(listPartitionsV3)},
		{"GET" + partition, "Describe a partition", reads(describePartitionV3)},
		{"GET" + partition + "/offset", "Get the first and the next offset of a partition", reads(getPartitionOffsets)},
		{"GET" + partition + "/replicas", "List the replicas of a partition", reads(listReplicas).withGaps()},
		{"GET" + partition + "/replicas/{broker}", "Describe a replica", reads(describeReplica).withGaps()},
		{"GET /brokers/{broker}/partition-replicas", "List the replicas on a broker", reads(listBrokerReplicas).withGaps()},
		{"GET /topics/-/partitions/-/reassignment", "List the reassignments in progress", reads(listReassignments)},
		{"GET" + topic + "/partitions/-/reassignment", "List the reassignments of a topic", reads(listReassignments)},
		{"GET" + partition + "/reassignment", "Describe the reassignment of a partition", reads(describeReassignment)},
	}
}

type topicData struct {
	resource
	TopicName              string   `json:"topic_name"`
	IsInternal             bool     `json:"is_internal"`
	ReplicationFactor      int      `json:"replication_factor"`
	PartitionsCount        int      `json:"partitions_count"`
	Partitions             link     `json:"partitions"`
	Configs                link     `json:"configs"`
	PartitionReassignments link     `json:"partition_reassignments"`
	AuthorizedOperations   []string `json:"authorized_operations"`
}

func (q *request) topicLocation(name string) location {
	return q.clusterLocation().child("topics", name)
}

func (q *request) partitionLocation(topic string, index int32) location {
	return q.topicLocation(topic).child("partitions", index)
}

func (q *request) newTopicData(name string, partitions, replicationFactor int) topicData {
	at := q.topicLocation(name)
	return topicData{
		resource: at.resource("KafkaTopic"), TopicName: name, ReplicationFactor: replicationFactor, PartitionsCount: partitions,
		Partitions: at.part("partitions").link(), Configs: at.part("configs").link(),
		PartitionReassignments: at.part("partitions/-/reassignment").link(), AuthorizedOperations: []string{},
	}
}

func (q *request) toTopicData(topics ...cluster.Topic) []topicData {
	lookup.OmitAdding(q.ctx, q.admin(), topics)
	return mapSlice(topics, func(t cluster.Topic) topicData {
		data := q.newTopicData(t.Name, len(t.Partitions), 0)
		data.IsInternal = t.Internal
		if len(t.Partitions) > 0 {
			data.ReplicationFactor = len(t.Partitions[0].Replicas)
		}
		return data
	})
}

// addAuthorizedOperations fills in the operations if the query asks for them.
func (q *request) addAuthorizedOperations(topics []topicData) error {
	text := q.URL.Query().Get("include_authorized_operations")
	if wanted, err := strconv.ParseBool(text); text != "" && err != nil {
		return gateway.Errorf(400, "include_authorized_operations must be true or false, not %q", text)
	} else if !wanted || len(topics) == 0 {
		return nil
	}
	request := wire.NewMetadataRequest()
	request.AllowAutoTopicCreation, request.IncludeTopicAuthorizedOperations = false, true
	request.Topics = mapSlice(topics, func(t topicData) wire.MetadataRequestTopic { return wire.MetadataRequestTopic{Name: &t.TopicName} })
	response, err := cluster.Request[*wire.MetadataResponse](q.ctx, q.cluster(), request)
	if err != nil {
		return err
	}
	masks := map[string]int32{}
	for _, t := range response.Topics {
		if t.Name != nil {
			masks[*t.Name] = t.TopicAuthorizedOperations
		}
	}
	for i := range topics {
		for o := range admin.ACLOperationTwoPhaseCommit + 1 {
			if masks[topics[i].TopicName]&(1<<o) != 0 {
				topics[i].AuthorizedOperations = append(topics[i].AuthorizedOperations, acl.Operation(o).String())
			}
		}
	}
	return nil
}

func listTopicsV3(q *request) (l list[topicData], err error) {
	topics, err := listTopics(q)
	if err != nil {
		return l, err
	}
	l = listOf(q, "KafkaTopic", q.toTopicData(topics...))
	return l, q.addAuthorizedOperations(l.Data)
}

func describeTopicV3(q *request) (topicData, error) {
	t, err := q.topic()
	if err != nil {
		return topicData{}, err
	}
	data := q.toTopicData(t)
	err = q.addAuthorizedOperations(data)
	return data[0], err
}

type newTopic struct {
	TopicName           string             `json:"topic_name"`
	PartitionsCount     *int32             `json:"partitions_count,omitempty"`
	ReplicationFactor   *int16             `json:"replication_factor,omitempty"`
	ReplicasAssignments replicaAssignments `json:"replicas_assignments,omitempty"`
	Configs             []newConfig        `json:"configs,omitempty"`
	ValidateOnly        bool               `json:"validate_only,omitempty"`
}

// replicaAssignments is a list, as Confluent documents it. It also accepts what Confluent's proxy takes: a map by partition.
type replicaAssignments []replicaAssignment

// UnmarshalJSON implements [json.Unmarshaler].
func (a *replicaAssignments) UnmarshalJSON(text []byte) error {
	*a = nil
	if text[0] != '{' {
		return decodeStrictly(text, (*[]replicaAssignment)(a))
	}
	var byPartition map[int][]model.NodeID
	err := json.Unmarshal(text, &byPartition)
	for partition, brokers := range byPartition {
		*a = append(*a, replicaAssignment{partition, brokers})
	}
	return err
}

type replicaAssignment struct {
	PartitionID int            `json:"partition_id"`
	BrokerIDs   []model.NodeID `json:"broker_ids"`
}

type newConfig struct {
	Name  string  `json:"name"`
	Value *scalar `json:"value,omitempty"`
}

func (n newTopic) parse() (t admin.NewTopic, err error) {
	t = admin.NewTopic{Name: n.TopicName, Config: map[string]string{}, Placed: make([][]model.NodeID, len(n.ReplicasAssignments))}
	switch {
	case n.TopicName == "":
		return t, invalid("the body needs a topic_name")
	case len(t.Placed) > 0 && (n.PartitionsCount != nil || n.ReplicationFactor != nil):
		return t, invalid("replicas_assignments excludes partitions_count and replication_factor")
	case n.PartitionsCount != nil && *n.PartitionsCount == 0 || n.ReplicationFactor != nil && *n.ReplicationFactor == 0:
		return t, invalid("partitions_count and replication_factor cannot be 0: leave them out for the broker's defaults")
	}
	if n.PartitionsCount != nil {
		t.Partitions = *n.PartitionsCount
	}
	if n.ReplicationFactor != nil {
		t.Replicas = *n.ReplicationFactor
	}
	for _, a := range n.ReplicasAssignments {
		if a.PartitionID < 0 || a.PartitionID >= len(t.Placed) || t.Placed[a.PartitionID] != nil || len(a.BrokerIDs) == 0 {
			return t, invalid("replicas_assignments needs broker_ids for each partition_id from 0 to %d", len(t.Placed)-1)
		}
		t.Placed[a.PartitionID] = a.BrokerIDs
	}
	for _, c := range n.Configs {
		if c.Value != nil { // Null means the default.
			t.Config[c.Name] = string(*c.Value)
		}
	}
	return t, nil
}

func createTopic(q *request, n newTopic) (topicData, error) {
	t, err := n.parse()
	if err != nil {
		return topicData{}, err
	}
	if n.ValidateOnly {
		q.status = http.StatusOK
		return q.newTopicData(t.Name, max(int(t.Partitions), len(t.Placed)), max(int(t.Replicas), 0)), q.admin().CheckTopics(q.ctx, t)
	}
	created, err := q.admin().CreateAndDescribeTopics(q.ctx, t)
	if err != nil {
		return topicData{}, err
	}
	q.awaitPartitions(t.Name, 1)
	q.w.Header().Set("Location", q.topicLocation(t.Name).url)
	return q.newTopicData(t.Name, int(created[0].Partitions), int(created[0].Replicas)), nil
}

// awaitPartitions gives a change a moment to reach the broker's metadata, so that the client's next request sees it.
func (q *request) awaitPartitions(name string, count int) {
	ctx, cancel := context.WithTimeout(q.ctx, topicCreationTimeout)
	defer cancel()
	for ; ctx.Err() == nil; backoff.Sleep(ctx, 5*time.Millisecond) {
		q.cluster().Forget(name)
		if t, err := q.cluster().Topic(ctx, name); len(t.Partitions) >= count || errors.Is(err, wire.TopicAuthorizationFailed) {
			return
		}
	}
}

type partitionCount struct {
	PartitionsCount int32 `json:"partitions_count"`
}

func addPartitions(q *request, to partitionCount) (topicData, error) {
	t, err := q.topic()
	if err == nil {
		err = q.admin().AddPartitions(q.ctx, t.Name, to.PartitionsCount)
	}
	if err != nil {
		return topicData{}, err
	}
	q.awaitPartitions(t.Name, int(to.PartitionsCount))
	data := q.toTopicData(t)[0]
	data.PartitionsCount = int(to.PartitionsCount)
	return data, nil
}

func deleteTopic(q *request) (noContent, error) {
	return noContent{}, q.admin().DeleteTopics(q.ctx, q.PathValue("topic"))
}

// partitionResource holds the fields common to the objects that belong to a partition.
type partitionResource struct {
	resource
	TopicName   string `json:"topic_name"`
	PartitionID int32  `json:"partition_id"`
}

type partitionData struct {
	partitionResource
	Leader       *link `json:"leader,omitempty"`
	Replicas     link  `json:"replicas"`
	Reassignment link  `json:"reassignment"`
}

func (q *request) toPartitionData(p cluster.Partition) partitionData {
	topic := q.PathValue("topic")
	at := q.partitionLocation(topic, p.Index)
	data := partitionData{partitionResource{at.resource("KafkaPartition"), topic, p.Index}, nil, at.part("replicas").link(), at.part("reassignment").link()}
	if p.Leader != model.NoNode {
		data.Leader = new(at.child("replicas", p.Leader).link())
	}
	return data
}

func listPartitionsV3(q *request) (list[partitionData], error) {
	t, err := q.topic()
	return listOf(q, "KafkaPartition", mapSlice(t.Partitions, q.toPartitionData)), err
}

func describePartitionV3(q *request) (partitionData, error) {
	_, p, err := q.partition()
	return q.toPartitionData(p), err
}

type partitionOffsetsData struct {
	partitionResource
	EarliestOffset model.Offset `json:"earliest_offset"`
	LatestOffset   model.Offset `json:"latest_offset"`
}

func getPartitionOffsets(q *request) (data partitionOffsetsData, err error) {
	t, p, err := q.partition()
	if err != nil {
		return data, err
	}
	data.partitionResource = partitionResource{q.partitionLocation(t.Name, p.Index).part("offset").resource("KafkaPartitionWithOffsets"), t.Name, p.Index}
	offsets, err := q.offsetRange(model.Partition{Topic: t.Name, Index: p.Index})
	data.EarliestOffset, data.LatestOffset = offsets.Beginning, offsets.End
	return data, err
}

type replicaData struct {
	partitionResource
	BrokerID model.NodeID `json:"broker_id"`
	IsLeader bool         `json:"is_leader"`
	IsInSync *bool        `json:"is_in_sync"`
	Broker   link         `json:"broker"`
}

func (q *request) toReplicaData(states replicaStates, topic string, p cluster.Partition, id model.NodeID) replicaData {
	at := q.partitionLocation(topic, p.Index).child("replicas", id)
	return replicaData{
		partitionResource{at.resource("KafkaReplica"), topic, p.Index},
		id, id == p.Leader, states.isInSync(p, id),
		q.clusterLocation().child("brokers", id).link(),
	}
}

func listReplicas(q *request) (list[replicaData], error) {
	t, p, err := q.partition()
	states := q.replicaStates()
	replicas := mapSlice(p.Replicas, func(id model.NodeID) replicaData { return q.toReplicaData(states, t.Name, p, id) })
	return listOf(q, "KafkaReplica", replicas), cmp.Or(err, states.missing)
}

func describeReplica(q *request) (replicaData, error) {
	all, missing := listReplicas(q)
	if incomplete.IsFailure(missing) {
		return replicaData{}, missing
	}
	id := q.PathValue("broker")
	replica, err := findOne(all.Data, func(r replicaData) bool { return fmt.Sprint(r.BrokerID) == id }, "the partition has no replica on broker %q", id)
	return replica, cmp.Or(err, missing)
}

func listBrokerReplicas(q *request) (l list[replicaData], err error) {
	broker, err := q.broker()
	if err != nil {
		return l, err
	}
	topics, err := q.admin().Topics(q.ctx)
	states := q.replicaStates()
	var replicas []replicaData
	for _, t := range topics {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, broker.ID) {
				replicas = append(replicas, q.toReplicaData(states, t.Name, p, broker.ID))
			}
		}
	}
	return listOf(q, "KafkaReplica", replicas), cmp.Or(err, states.missing)
}

type reassignmentData struct {
	partitionResource
	AddingReplicas   []model.NodeID `json:"adding_replicas"`
	RemovingReplicas []model.NodeID `json:"removing_replicas"`
	Replicas         link           `json:"replicas"`
}

// listReassignments lists the reassignments of the topic in the URL path, or of all topics.
func listReassignments(q *request) (l list[reassignmentData], err error) {
	topic := q.PathValue("topic")
	if topic != "" {
		if _, err := q.topic(); err != nil {
			return l, err
		}
	}
	all, err := snapshot.AwaitReassignments(q.ctx, q.admin())
	var data []reassignmentData
	for _, p := range slices.SortedFunc(maps.Keys(all), lookup.ComparePartitions) {
		if at := q.partitionLocation(p.Topic, p.Index); topic == "" || p.Topic == topic {
			data = append(data, reassignmentData{
				partitionResource{at.part("reassignment").resource("KafkaReassignment"), p.Topic, p.Index},
				append([]model.NodeID{}, all[p].Adding...), append([]model.NodeID{}, all[p].Removing...), at.part("replicas").link(),
			})
		}
	}
	return listOf(q, "KafkaReassignment", data), err
}

func describeReassignment(q *request) (reassignmentData, error) {
	all, err := listReassignments(q)
	if err != nil {
		return reassignmentData{}, err
	}
	index := q.PathValue("partition")
	return findOne(all.Data, func(r reassignmentData) bool { return fmt.Sprint(r.PartitionID) == index }, "partition %q is not being reassigned", index)
}
