package admin

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Overview is a cluster and its nodes.
type Overview struct {
	ClusterID  string
	Controller model.NodeID
	Nodes      []cluster.Node
	// Fenced are the registered brokers that are fenced. Only Kafka 4 and later report them.
	Fenced []cluster.Node
}

// DescribeCluster returns the cluster's id, controller and nodes.
func (c *Client) DescribeCluster(ctx context.Context) (Overview, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := sendToAny[*wire.DescribeClusterResponse](ctx, c, "cluster", req)
	if isUnsupported(err) {
		return c.overviewFromMetadata(ctx)
	}
	if err != nil {
		return Overview{}, err
	}
	o := Overview{ClusterID: resp.ClusterID, Controller: model.NodeID(resp.ControllerID)}
	for i := range resp.Brokers {
		b := &resp.Brokers[i]
		n := nodeAt(b.BrokerID, b.Host, b.Port, b.Rack)
		if b.IsFenced {
			o.Fenced = append(o.Fenced, n)
		} else {
			o.Nodes = append(o.Nodes, n)
		}
	}
	return o, responseError("cluster", resp.ErrorCode, resp.ErrorMessage)
}

func nodeAt(id int32, host string, port int32, rack *string) cluster.Node {
	return cluster.Node{ID: model.NodeID(id), Address: address(host, int(port)), Rack: stringOrEmpty(rack)}
}

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// LogDir is a log directory of a broker.
type LogDir struct {
	Path string
	// Total and Free are of its file system, in bytes; -1 from brokers before Kafka 3.3.
	Total, Free int64
	// Reserved is the part of Total, in bytes, that is neither used nor free, because only the superuser may fill it. df
	// leaves it out of its percentage. It is 0 from brokers that do not report it, which includes Kafka.
	Reserved int64
	// Bytes is the size of each replica in the directory.
	Bytes map[model.Partition]int64
	// Future holds the replicas in Bytes that are still being moved here from another directory.
	Future map[model.Partition]bool
	// Cordoned means that the directory receives no new replicas (KIP-1066).
	Cordoned bool
	// Err is why the directory cannot be used, nil if it can.
	Err error
}

// LogDirs describes the log directories of the given brokers, or of all brokers. It needs Describe on the cluster.
func (c *Client) LogDirs(ctx context.Context, ids ...model.NodeID) (map[model.NodeID][]LogDir, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	const of = "log directories"
	req := wire.NewDescribeLogDirsRequest()
	req.Topics, req.IncludeReservedBytes = nil, true

	dirs := map[model.NodeID][]LogDir{}
	var failed Errors
	read := func(id model.NodeID, resp *wire.DescribeLogDirsResponse) {
		failed.add(id, of, resp.ErrorCode, nil)
		for i := range resp.Results {
			dirs[id] = append(dirs[id], logDirOf(&resp.Results[i]))
		}
	}
	if len(ids) == 0 {
		failed.join(model.NoNode, sendToAll(ctx, c, of, req, read))
	} else {
		failed.join(model.NoNode, sendToNodes(ctx, c, ids, of, req, read))
	}
	return dirs, failed.orNil()
}

func logDirOf(r *wire.DescribeLogDirsResponseDescribeLogDirsResult) LogDir {
	count := 0
	for _, t := range r.Topics {
		count += len(t.Partitions)
	}
	d := LogDir{
		Path: r.LogDir, Total: r.TotalBytes, Free: r.UsableBytes, Reserved: r.ReservedBytes, Cordoned: r.IsCordoned,
		Bytes: make(map[model.Partition]int64, count), Future: map[model.Partition]bool{}, Err: cluster.ResponseError(r.ErrorCode, nil),
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			at := model.Partition{Topic: t.Name, Index: p.PartitionIndex}
			d.Bytes[at] += p.PartitionSize
			if p.IsFutureKey {
				d.Future[at] = true
			}
		}
	}
	return d
}

// MoveToDir moves replicas to another log directory of the same broker.
func (c *Client) MoveToDir(ctx context.Context, id model.NodeID, path string, partitions ...model.Partition) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewAlterReplicaLogDirsRequest()
	d := wire.Extend(&req.Dirs)
	d.Path = path
	byTopic(partitions, func(topic string, indexes []int32) {
		t := wire.Extend(&d.Topics)
		t.Name, t.Partitions = topic, indexes
	})
	var failed Errors
	failed.join(id, sendToNode(ctx, c, id, "move to "+path, req, func(resp *wire.AlterReplicaLogDirsResponse) {
		for _, t := range resp.Results {
			for _, p := range t.Partitions {
				failed.add(id, model.Partition{Topic: t.TopicName, Index: p.PartitionIndex}.String(), p.ErrorCode, nil)
			}
		}
	}))
	return failed.orNil()
}

// Reassign starts partition reassignments. Each list of replicas begins with the preferred leader. An empty list
// cancels the partition's reassignment.
func (c *Client) Reassign(ctx context.Context, to map[model.Partition][]model.NodeID) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewAlterPartitionReassignmentsRequest()
	req.TimeoutMs = requestTimeoutMs(ctx)
	byTopic(sortedKeys(to), func(topic string, indexes []int32) {
		t := wire.Extend(&req.Topics)
		t.Name = topic
		for _, i := range indexes {
			p := wire.Extend(&t.Partitions)
			p.PartitionIndex, p.Replicas = i, nil
			if where := to[model.Partition{Topic: topic, Index: i}]; len(where) > 0 {
				p.Replicas = int32s(where)
			}
		}
	})
	resp, wasRepeated, err := sendAcrossFailover[*wire.AlterPartitionReassignmentsResponse](ctx, c, "reassignment", c.c.Controller, req)
	if err != nil {
		return err
	}
	var failed Errors
	failed.add(model.NoNode, "reassignment", resp.ErrorCode, resp.ErrorMessage)
	for _, t := range resp.Responses {
		for _, p := range t.Partitions {
			code := unlessOwnEffect(p.ErrorCode, wasRepeated, wire.NoReassignmentInProgress)
			failed.add(model.NoNode, model.Partition{Topic: t.Name, Index: p.PartitionIndex}.String(), code, p.ErrorMessage)
		}
	}
	return failed.orNil()
}

// Reassignment is a partition reassignment in progress.
type Reassignment struct {
	Replicas, Adding, Removing []model.NodeID
}

// Reassignments lists the reassignments in progress.
func (c *Client) Reassignments(ctx context.Context) (map[model.Partition]Reassignment, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewListPartitionReassignmentsRequest()
	req.TimeoutMs, req.Topics = requestTimeoutMs(ctx), nil
	resp, err := sendToController[*wire.ListPartitionReassignmentsResponse](ctx, c, "reassignments", req)
	if err != nil {
		return nil, err
	}
	moving := map[model.Partition]Reassignment{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			moving[model.Partition{Topic: t.Name, Index: p.PartitionIndex}] = Reassignment{nodeIDs(p.Replicas), nodeIDs(p.AddingReplicas), nodeIDs(p.RemovingReplicas)}
		}
	}
	return moving, responseError("reassignments", resp.ErrorCode, resp.ErrorMessage)
}

// ElectLeaders runs a preferred leader election for the given partitions, or for all.
func (c *Client) ElectLeaders(ctx context.Context, partitions ...model.Partition) error {
	return c.elect(ctx, 0, partitions)
}

// ElectUnclean runs an unclean leader election for offline partitions. Records that only unavailable replicas have
// are lost.
func (c *Client) ElectUnclean(ctx context.Context, partitions ...model.Partition) error {
	return c.elect(ctx, 1, partitions)
}

func (c *Client) elect(ctx context.Context, kind int8, partitions []model.Partition) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewElectLeadersRequest()
	req.TimeoutMs, req.ElectionType, req.TopicPartitions = requestTimeoutMs(ctx), kind, nil
	byTopic(partitions, func(topic string, indexes []int32) {
		t := wire.Extend(&req.TopicPartitions)
		t.Topic, t.Partitions = topic, indexes
	})
	resp, err := sendToController[*wire.ElectLeadersResponse](ctx, c, "elect leaders", req)
	if err != nil {
		return err
	}
	var failed Errors
	failed.add(model.NoNode, "elect leaders", resp.ErrorCode, nil)
	for _, t := range resp.ReplicaElectionResults {
		for _, p := range t.PartitionResult {
			if wire.ErrorCode(p.ErrorCode) != wire.ElectionNotNeeded {
				failed.add(model.NoNode, model.Partition{Topic: t.Topic, Index: p.PartitionID}.String(), p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	return failed.orNil()
}

// Unregister removes the registration of a broker that will not return.
func (c *Client) Unregister(ctx context.Context, id model.NodeID) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewUnregisterBrokerRequest()
	req.BrokerID = int32(id)
	resp, wasRepeated, err := sendAcrossFailover[*wire.UnregisterBrokerResponse](ctx, c, "unregister node "+strconv.Itoa(int(id)), c.c.Controller, req)
	if err != nil {
		return err
	}
	return responseError("unregister node "+strconv.Itoa(int(id)), unlessOwnEffect(resp.ErrorCode, wasRepeated, wire.BrokerIDNotRegistered), resp.ErrorMessage)
}

// UnregisterController removes the registration of a controller that will not return.
func (c *Client) UnregisterController(ctx context.Context, id model.NodeID) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewUnregisterControllerRequest()
	req.ControllerID = int32(id)
	of := "unregister controller " + strconv.Itoa(int(id))
	resp, wasRepeated, err := sendAcrossFailover[*wire.UnregisterControllerResponse](ctx, c, of, c.c.Controller, req)
	if err != nil {
		return err
	}
	return responseError(of, unlessOwnEffect(resp.ErrorCode, wasRepeated, wire.ControllerIDNotRegistered), resp.ErrorMessage)
}

// Quorum describes the KRaft metadata quorum.
type Quorum struct {
	Leader        model.NodeID
	Epoch         model.Epoch
	HighWatermark model.Offset
	Voters        []QuorumNode
	Observers     []QuorumNode
}

// QuorumNode is a voter or observer of the metadata quorum.
type QuorumNode struct {
	ID        model.NodeID
	Directory model.UUID
	End       model.Offset
	// Fetched is the time of its last fetch and CaughtUp when it was last caught up; zero if never.
	Fetched, CaughtUp time.Time
}

// Quorum describes the quorum.
func (c *Client) Quorum(ctx context.Context) (Quorum, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeQuorumRequest()
	t := wire.Extend(&req.Topics)
	t.TopicName = "__cluster_metadata"
	wire.Extend(&t.Partitions)
	resp, err := sendToAny[*wire.DescribeQuorumResponse](ctx, c, "quorum", req)
	if err != nil {
		return Quorum{}, err
	}
	var failed Errors
	failed.add(model.NoNode, "quorum", resp.ErrorCode, resp.ErrorMessage)
	var q Quorum
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			failed.add(model.NoNode, "quorum", p.ErrorCode, p.ErrorMessage)
			q = Quorum{model.NodeID(p.LeaderID), model.Epoch(p.LeaderEpoch), model.Offset(p.HighWatermark), quorumNodes(p.CurrentVoters), quorumNodes(p.Observers)}
		}
	}
	return q, failed.orNil()
}

func quorumNodes(states []wire.DescribeQuorumResponseReplicaState) []QuorumNode {
	var out []QuorumNode
	for _, s := range states {
		out = append(out, QuorumNode{model.NodeID(s.ReplicaID), model.UUID(s.ReplicaDirectoryID), model.Offset(s.LogEndOffset), timeFromMillis(s.LastFetchTimestamp), timeFromMillis(s.LastCaughtUpTimestamp)})
	}
	return out
}

// timeFromMillis converts Unix milliseconds to a time, or to the zero time if there are none.
func timeFromMillis(millis int64) time.Time {
	if millis <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

// AddVoter adds a voter to the quorum. listeners maps its controller listener names to host:port.
func (c *Client) AddVoter(ctx context.Context, id model.NodeID, directory model.UUID, listeners map[string]string) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewAddRaftVoterRequest()
	req.ClusterID = nil // Any other value must match the cluster's id.
	req.TimeoutMs, req.VoterID, req.VoterDirectoryID = requestTimeoutMs(ctx), int32(id), wire.UUID(directory)
	of := "voter " + strconv.Itoa(int(id))
	for name, address := range listeners {
		host, port, err := net.SplitHostPort(address)
		n, bad := strconv.ParseUint(port, 10, 16)
		if err == nil {
			err = bad
		}
		if err != nil {
			return &Error{model.NoNode, of, err}
		}
		l := wire.Extend(&req.Listeners)
		l.Name, l.Host, l.Port = name, host, uint16(n)
	}
	slices.SortFunc(req.Listeners, func(a, b wire.AddRaftVoterRequestListener) int { return strings.Compare(a.Name, b.Name) })
	resp, err := sendToController[*wire.AddRaftVoterResponse](ctx, c, of, req)
	if err != nil {
		return err
	}
	return responseError(of, resp.ErrorCode, resp.ErrorMessage)
}

// RemoveVoter removes a voter from the quorum.
func (c *Client) RemoveVoter(ctx context.Context, id model.NodeID, directory model.UUID) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewRemoveRaftVoterRequest()
	req.ClusterID, req.VoterID, req.VoterDirectoryID = nil, int32(id), wire.UUID(directory)
	of := "voter " + strconv.Itoa(int(id))
	resp, err := sendToController[*wire.RemoveRaftVoterResponse](ctx, c, of, req)
	if err != nil {
		return err
	}
	return responseError(of, resp.ErrorCode, resp.ErrorMessage)
}

// Feature is a versioned cluster feature (KIP-584).
type Feature struct {
	// Min and Max are the levels that the responding broker supports. Level is the finalized level, 0 if the
	// feature is off.
	Min, Max, Level int16
}

// Features describes the features by their names, such as "metadata.version".
func (c *Client) Features(ctx context.Context) (map[string]Feature, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "barnabas", "admin"
	resp, err := sendToAny[*wire.ApiVersionsResponse](ctx, c, "features", req)
	if err != nil {
		return nil, err
	}
	out := map[string]Feature{}
	for _, f := range resp.SupportedFeatures {
		out[f.Name] = Feature{Min: f.MinVersion, Max: f.MaxVersion}
	}
	for _, f := range resp.FinalizedFeatures {
		x := out[f.Name]
		x.Level = f.MaxVersionLevel
		out[f.Name] = x
	}
	return out, nil
}

// Upgrade raises feature levels. A lower level is rejected.
func (c *Client) Upgrade(ctx context.Context, levels map[string]int16) error {
	const upgrade = 1
	return c.updateFeatures(ctx, levels, upgrade)
}

// Downgrade lowers feature levels if no metadata is lost by that.
func (c *Client) Downgrade(ctx context.Context, levels map[string]int16) error {
	const safeDowngrade = 2
	return c.updateFeatures(ctx, levels, safeDowngrade)
}

func (c *Client) updateFeatures(ctx context.Context, levels map[string]int16, kind int8) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewUpdateFeaturesRequest()
	req.TimeoutMs = requestTimeoutMs(ctx)
	for name, level := range levels {
		f := wire.Extend(&req.FeatureUpdates)
		f.Feature, f.MaxVersionLevel, f.UpgradeType = name, level, kind
	}
	slices.SortFunc(req.FeatureUpdates, func(a, b wire.UpdateFeaturesRequestFeatureUpdateKey) int {
		return strings.Compare(a.Feature, b.Feature)
	})
	resp, err := sendToController[*wire.UpdateFeaturesResponse](ctx, c, "features", req)
	if err != nil {
		return err
	}
	var failed Errors
	failed.add(model.NoNode, "features", resp.ErrorCode, resp.ErrorMessage)
	for _, f := range resp.Results {
		failed.add(model.NoNode, "feature "+f.Feature, f.ErrorCode, f.ErrorMessage)
	}
	return failed.orNil()
}
