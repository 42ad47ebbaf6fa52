package differential

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// cluster is a broker with several nodes. Steps that name no node go to the first.
type cluster interface {
	broker
	node(id int) broker
	up() []int // The running nodes.
	stop(id int) error
	start(id int) error
}

// node is a runner with a connection to one node.
func (r *runner) node(id int) (*runner, error) {
	c, ok := r.broker.(cluster)
	if !ok {
		return nil, errors.New("there is one node: the script has to begin with nodes N")
	}
	n := r.on("node " + strconv.Itoa(id))
	n.broker = c.node(id)
	return n, nil
}

// switchNode ends a node cleanly, or starts it again.
func (r *runner) switchNode(s *step) error {
	id, err := strconv.Atoi(s.args[0])
	if err != nil {
		return err
	}
	n, err := r.node(id)
	if err != nil {
		return err
	}
	n.disconnect()
	if s.verb == "stop" {
		return r.broker.(cluster).stop(id)
	}
	return r.broker.(cluster).start(id)
}

// awaitAllNodes polls each running node until the check passes.
func (r *runner) awaitAllNodes(check func(n *runner, id string) error) error {
	c, ok := r.broker.(cluster)
	if !ok {
		return errors.New("there is one node")
	}
	for _, id := range c.up() {
		n, err := r.node(id)
		if err != nil {
			return err
		}
		name := strconv.Itoa(id)
		err = check(n, name)
		for end := time.Now().Add(waitTimeout); err != nil && time.Now().Before(end); err = check(n, name) {
			time.Sleep(10 * time.Millisecond)
		}
		if err != nil {
			return fmt.Errorf("node %d: %w", id, err)
		}
	}
	return nil
}

// brokers waits until every node reports these brokers.
func (r *runner) brokers(want []string) error {
	return r.awaitAllNodes(func(n *runner, _ string) error {
		meta, err := request[*wire.MetadataResponse](n, wire.NewMetadataRequest())
		if err != nil {
			return err
		}
		var is []int32
		for _, b := range meta.Brokers {
			is = append(is, b.NodeID)
		}
		return sameIDs("brokers", is, want)
	})
}

// voters waits until every node reports these voters.
func (r *runner) voters(want []string) error {
	return r.awaitAllNodes(func(n *runner, _ string) error {
		q := wire.NewDescribeQuorumRequest()
		q.Topics = []wire.DescribeQuorumRequestTopicData{{TopicName: "__cluster_metadata", Partitions: make([]wire.DescribeQuorumRequestPartitionData, 1)}}
		quorum, err := request[*wire.DescribeQuorumResponse](n, q)
		if err != nil {
			return err
		}
		var are []int32
		for _, v := range quorum.Topics[0].Partitions[0].CurrentVoters {
			are = append(are, v.ReplicaID)
		}
		return sameIDs("voters", are, want)
	})
}

// sameIDs compares node IDs in any order.
func sameIDs(what string, ids []int32, want []string) error {
	slices.Sort(ids)
	if got, want := strings.Trim(fmt.Sprint(ids), "[]"), strings.Join(want, " "); got != want {
		return fmt.Errorf("%s %s, not %s", what, got, want)
	}
	return nil
}

// partition returns a node's metadata for a partition.
func (r *runner) partition(topic, index string) (p wire.MetadataResponsePartition, err error) {
	t, err := r.describe(topic)
	if err != nil {
		return p, err
	}
	for _, p := range t.Partitions {
		if strconv.Itoa(int(p.PartitionIndex)) == index {
			r.scope[topic] = t.TopicID
			r.names.topic(t.TopicID)
			return p, nil
		}
	}
	return p, fmt.Errorf("%s-%s is not there", topic, index)
}

// awaitLeader waits until every node reports the given leader and ISR, and the replicas have applied that state.
func (r *runner) awaitLeader(args []string) error {
	if len(args) < 4 {
		return errors.New("led wants TOPIC PARTITION LEADER NODE …")
	}
	return r.awaitAllNodes(func(n *runner, id string) error {
		p, err := n.partition(args[0], args[1])
		if err != nil {
			return err
		}
		if err := errors.Join(sameIDs("leader", []int32{p.LeaderID}, args[2:3]), sameIDs("in sync", p.IsrNodes, args[3:])); err != nil {
			return err
		}
		if !slices.Contains(args[3:], id) {
			return nil
		}
		return n.checkEpoch(args[0], p)
	})
}

// checkEpoch fetches from a replica with the leader epoch in its metadata. The fetch succeeds once it leads or
// follows in that epoch.
func (r *runner) checkEpoch(topic string, p wire.MetadataResponsePartition) error {
	q := wire.NewFetchRequest()
	q.Topics = []wire.FetchRequestFetchTopic{{Topic: topic, Partitions: make([]wire.FetchRequestFetchPartition, 1)}}
	x := &q.Topics[0].Partitions[0]
	x.Reset()
	x.Partition, x.CurrentLeaderEpoch, x.PartitionMaxBytes = p.PartitionIndex, p.LeaderEpoch, 1
	resp, err := requestVersion[*wire.FetchResponse](r, q, 12)
	if err != nil {
		return err
	}
	return wireError(resp.Responses[0].Partitions[0].ErrorCode)
}

// awaitReplicas waits until every node reports the given replicas for a partition.
func (r *runner) awaitReplicas(args []string) error {
	if len(args) < 3 {
		return errors.New("placed wants TOPIC PARTITION NODE …")
	}
	return r.awaitAllNodes(func(n *runner, _ string) error {
		p, err := n.partition(args[0], args[1])
		if err != nil {
			return err
		}
		return sameIDs("replicas", p.ReplicaNodes, args[2:])
	})
}

// createAssigned creates a topic with an explicit assignment such as 1+2+3,2+3+1, and waits for all partitions.
func (r *runner) createAssigned(topic, where string) error {
	t := wire.CreateTopicsRequestCreatableTopic{Name: topic, NumPartitions: -1, ReplicationFactor: -1}
	for i, nodes := range strings.Split(where, ",") {
		a := wire.CreateTopicsRequestCreatableReplicaAssignment{PartitionIndex: int32(i)}
		for id := range strings.SplitSeq(nodes, "+") {
			n, err := strconv.ParseInt(id, 10, 32)
			if err != nil {
				return err
			}
			a.BrokerIDs = append(a.BrokerIDs, int32(n))
		}
		t.Assignments = append(t.Assignments, a)
	}
	req := wire.NewCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := request[*wire.CreateTopicsResponse](r, req)
	if err != nil {
		return err
	}
	if code := wire.ErrorCode(resp.Topics[0].ErrorCode); code != wire.None {
		return fmt.Errorf("%w: %s", code, or(resp.Topics[0].ErrorMessage, ""))
	}
	for i, nodes := range strings.Split(where, ",") {
		isr := strings.Split(nodes, "+")
		leader := isr[0]
		slices.Sort(isr)
		if err := r.awaitLeader(append([]string{topic, strconv.Itoa(i), leader}, isr...)); err != nil {
			return err
		}
	}
	return nil
}
