package snapshot

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Controller is what only the active controller knows.
type Controller struct {
	// ID is model.NoNode if no controller has responded.
	ID model.NodeID
	// Quorum is nil if no broker has described it, as with ZooKeeper.
	Quorum *Quorum
	// Moving has the reassignments in progress. It is nil if they were not asked for, or no controller has responded.
	Moving map[model.Partition]admin.Reassignment
	// KnownVoters is the result of [KnownVoters] if no controller has responded.
	KnownVoters []cluster.Node
}

// Quorum is the response to DescribeQuorum, with which Barnabas also sends the state of its nodes and its balancer.
type Quorum struct{ *wire.DescribeQuorumResponse }

// Log returns the state of the metadata log.
func (q *Quorum) Log() *wire.DescribeQuorumResponsePartitionData { return &q.Topics[0].Partitions[0] }

// QuorumParts selects what Barnabas's controller adds to a [Quorum].
type QuorumParts struct {
	// NodeReports are the log directories, the demotions and the latest elections. AllWaits adds every election that waits.
	NodeReports, AllWaits   bool
	ReplicaCounts, Balancer bool
}

// DescribeQuorum waits for the controller until ctx ends. With ZooKeeper, its error wraps [conn.ErrUnsupported].
func DescribeQuorum(ctx context.Context, b cluster.Broker, parts QuorumParts) (*Quorum, error) {
	q := wire.NewDescribeQuorumRequest()
	q.IncludeLogDirReports, q.IncludeAllWaits = parts.NodeReports, parts.AllWaits
	q.IncludeReplicaCounts, q.IncludeBalancer = parts.ReplicaCounts, parts.Balancer
	t := wire.Extend(&q.Topics)
	t.TopicName = metadata.LogTopic
	wire.Extend(&t.Partitions)
	r, err := cluster.Request[*wire.DescribeQuorumResponse](ctx, forController(b), q)
	if err != nil {
		return nil, err
	}

	const action = "describe quorum"
	if err := rejection(action, r.ErrorCode); err != nil {
		return nil, err
	}
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return nil, errors.New(action + ": the response omits the metadata log")
	}
	quorum := &Quorum{r}
	if err := rejection(action, quorum.Log().ErrorCode); err != nil {
		return nil, err
	}
	return quorum, nil
}

// readController returns no error for a missing controller, because the rest of a snapshot matters most when a majority of voters is down.
func readController(ctx context.Context, b cluster.Broker, advertised model.NodeID, needs Needs) (Controller, error) {
	bounded, cancel := context.WithTimeout(ctx, controllerLimit(b))
	defer cancel()
	c, err := findController(bounded, b, advertised, QuorumParts{NodeReports: true, Balancer: true, ReplicaCounts: needs.ReplicaCounts})
	if err == nil && needs.Reassignments {
		c.Moving, err = listReassignments(bounded, b)
	}

	if err == nil || ctx.Err() != nil {
		return c, err
	}
	if bounded.Err() != nil || cluster.Retriable(err) {
		c.ID, c.KnownVoters = model.NoNode, KnownVoters(ctx, b)
		return c, nil
	}
	return c, err
}

// leastControllerLimit is ample for a controller that is active.
const leastControllerLimit = 750 * time.Millisecond

// controllerLimit counts the wait for a silent broker towards that for the controller, because a failover has gone on meanwhile.
func controllerLimit(b cluster.Broker) time.Duration {
	c, isPrompt := b.(*promptCluster)
	if !isPrompt {
		return ControllerLimit
	}
	limit := min(ControllerLimit, c.watcher.Limits().Response)
	if c.watcher.HasFoundAny() {
		return min(limit, max(limit-ResponseLimit, leastControllerLimit))
	}
	return limit
}

func findController(ctx context.Context, b cluster.Broker, advertised model.NodeID, parts QuorumParts) (Controller, error) {
	quorum, err := DescribeQuorum(ctx, b, parts)
	switch {
	case errors.Is(err, conn.ErrUnsupported): // Only with ZooKeeper does Metadata name the real controller.
		return Controller{ID: advertised}, nil
	case err != nil:
		return Controller{ID: model.NoNode}, err
	}
	return Controller{ID: model.NodeID(quorum.Log().LeaderID), Quorum: quorum}, nil
}

// ActiveController returns the active controller, or model.NoNode with an error. That is wire.NotController if there is none. advertised
// is the controller in a Metadata response.
func ActiveController(ctx context.Context, b cluster.Broker, advertised model.NodeID) (model.NodeID, error) {
	ctx, cancel := context.WithTimeout(ctx, controllerLimit(b))
	defer cancel()
	c, err := findController(ctx, b, advertised, QuorumParts{})
	if incomplete.IsOutage(err) || err == nil && c.ID == model.NoNode {
		return model.NoNode, wire.NotController
	}
	return c.ID, err
}

// CheckController returns wire.NotController if a broker responds, but cannot name the active controller.
func CheckController(ctx context.Context, a *admin.Client) error {
	meta, err := MapOf(a.Cluster()).Metadata(ctx, []string{}, false)
	if err != nil {
		return err
	}
	_, err = ActiveController(ctx, a.Cluster(), model.NodeID(meta.ControllerID))
	return err
}

// AwaitReassignments returns the reassignments in progress. Only the active controller knows them, so if they do not arrive in time,
// the error is wire.NotController, whichever broker has waited for it.
func AwaitReassignments(ctx context.Context, a *admin.Client) (map[model.Partition]admin.Reassignment, error) {
	moving, err := a.Reassignments(ctx)
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, wire.RequestTimedOut) {
		return nil, wire.NotController
	}
	return moving, err
}

func listReassignments(ctx context.Context, b cluster.Broker) (map[model.Partition]admin.Reassignment, error) {
	r, err := cluster.Request[*wire.ListPartitionReassignmentsResponse](ctx, forController(b), wire.NewListPartitionReassignmentsRequest())
	if err != nil {
		return nil, err
	}
	if err := rejection("list reassignments", r.ErrorCode); err != nil {
		return nil, err
	}

	moving := map[model.Partition]admin.Reassignment{}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			m := admin.Reassignment{Replicas: NodeIDs(p.Replicas), Adding: NodeIDs(p.AddingReplicas), Removing: NodeIDs(p.RemovingReplicas)}
			moving[model.Partition{Topic: t.Name, Index: p.PartitionIndex}] = m
		}
	}
	return moving, nil
}

// NodeIDs converts the ids in a response. It returns nil if there are none.
func NodeIDs(all []int32) []model.NodeID {
	if len(all) == 0 {
		return nil
	}
	ids := make([]model.NodeID, len(all))
	for i, id := range all {
		ids[i] = model.NodeID(id)
	}
	return ids
}

// votersLimit is short, because the caller has already waited for the controller.
const votersLimit = time.Second

// KnownVoters returns the voters that a broker knows without a controller. It returns none if the broker does not say, as Kafka does not.
func KnownVoters(ctx context.Context, b cluster.Broker) (voters []cluster.Node) {
	ctx, cancel := context.WithTimeout(ctx, votersLimit)
	defer cancel()
	q := wire.NewDescribeClusterRequest()
	q.IncludeVoters = true
	r, err := cluster.Request[*wire.DescribeClusterResponse](ctx, forController(b), q)
	if err != nil {
		return nil
	}
	for _, v := range r.Voters {
		voters = append(voters, cluster.Node{ID: model.NodeID(v.NodeID), Address: v.Address})
	}
	return voters
}

// forController returns the broker to which to send requests that wait for the active controller.
//
// A [cluster.Map] takes a timeout as a sign that the broker is silent, and tries all others first from then on. Without a quorum, those
// are the very nodes that are down. So such a request goes directly to the broker that has responded last.
func forController(b cluster.Broker) cluster.Broker {
	if m := MapOf(b); m != nil {
		return lastResponder{m}
	}
	return b
}

type lastResponder struct{ brokers *cluster.Map }

func (l lastResponder) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	b, err := l.brokers.Any(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := b.Do(ctx, req)
	if err == nil || backoff.HasEnded(ctx) {
		return resp, err
	}
	return l.brokers.Do(ctx, req)
}
