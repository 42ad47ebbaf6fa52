// Package health reports on a cluster's nodes, metadata quorum and problems. It uses ordinary client requests, so
// all callers get the same result and it works with any Kafka cluster.
package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Cluster is a cluster's health report.
type Cluster struct {
	ID         string       `json:"cluster"`
	Controller model.NodeID `json:"controller"`
	Nodes      []*Node      `json:"nodes"`
	// Controllers are the controller-only nodes, which are not in Nodes. They are unknown while there is no active
	// controller.
	Controllers []*Node  `json:"controllers,omitempty"`
	Partitions  int      `json:"partitions"`
	Leaderless  int      `json:"withoutLeader"`
	Behind      int      `json:"withTooFewInSync"`
	Moving      int      `json:"moving"`
	Problems    []string `json:"problems"`
	// Secure is the step of 'cluster secure' that the queried node has reached, or "" for none.
	Secure string `json:"secure,omitempty"`
	voters int    // Size of the quorum, including controller-only nodes.
}

// Node is one node in the report.
type Node struct {
	ID      model.NodeID `json:"node"`
	Address string       `json:"address"`
	// Role is "controller" for a controller-only node, and otherwise "".
	Role   string `json:"role,omitempty"`
	Rack   string `json:"rack,omitempty"`
	Fenced bool   `json:"fenced"`
	Votes  bool   `json:"votes"`
	Lag    *int64 `json:"lag"` // Metadata log lag; nil if unknown.
	Leads  int    `json:"leads"`
	Copies int    `json:"copies"`
	Behind int    `json:"behind"`
	// Chains counts the node's roles in chain replication. It is nil if the cluster has no chains.
	Chains *Roles `json:"chains,omitempty"`
	// Drained means that the node receives no replicas.
	Drained bool `json:"drained,omitempty"`
	// Maintenance is when the node's maintenance mode ends, or nil. Until then its replicas are not rebuilt
	// elsewhere.
	Maintenance *time.Time `json:"maintenance,omitempty"`
	// LogDirs is empty if the broker is fenced, or it or the controller does not report directories.
	LogDirs []LogDir `json:"logDirs,omitempty"`
}

// Roles counts a node's replicas by their role in a chain.
type Roles struct {
	Solo   int `json:"solo"`
	Head   int `json:"head"`
	Middle int `json:"middle"`
	Tail   int `json:"tail"`
}

// Add counts a role.
func (r *Roles) Add(role string) {
	switch role {
	case metadata.Solo:
		r.Solo++
	case metadata.Head:
		r.Head++
	case metadata.Middle:
		r.Middle++
	case metadata.Tail:
		r.Tail++
	}
}

// Cluster-wide settings that list the drained nodes and those in maintenance mode.
const (
	Drained     = "cluster.drained"
	Maintenance = "cluster.maintenance"
)

// Examine queries a cluster and returns its health report.
func Examine(ctx context.Context, b cluster.Broker, now time.Time) (*Cluster, error) {
	q := wire.NewMetadataRequest()
	q.Topics, q.AllowAutoTopicCreation = nil, false // Nil requests all topics.
	meta, err := ask[*wire.MetadataResponse](ctx, b, q)
	if err != nil {
		return nil, err
	}
	h := &Cluster{Problems: []string{}}
	if meta.ClusterID != nil {
		h.ID = *meta.ClusterID
	}
	if h.Nodes, err = Nodes(ctx, b, now); err != nil {
		return nil, err
	}
	if err := h.askSecure(ctx, b); err != nil {
		return nil, err
	}
	chained, err := chainedTopics(ctx, b, meta.Topics)
	if err != nil {
		return nil, err
	}
	if err := h.askController(ctx, b); err != nil {
		return nil, err
	}
	for i := range meta.Topics {
		h.count(&meta.Topics[i])
		if name := meta.Topics[i].Name; name != nil && chained[*name] {
			h.countRoles(&meta.Topics[i])
		}
	}
	h.judge()
	return h, nil
}

// ask sends a request and returns the response as its concrete type.
func ask[R wire.Response](ctx context.Context, b cluster.Broker, q wire.Request) (answer R, _ error) {
	r, err := b.Do(ctx, q)
	if err != nil {
		return answer, err
	}
	answer, ok := r.(R)
	if !ok {
		return answer, fmt.Errorf("%s answered by %T", q.Key(), r)
	}
	return answer, nil
}

func refusal(what string, code int16) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", what, wire.ErrorCode(code))
}

// Nodes returns the registered brokers, sorted by ID, without replica counts.
func Nodes(ctx context.Context, b cluster.Broker, now time.Time) ([]*Node, error) {
	q := wire.NewDescribeClusterRequest()
	q.IncludeFencedBrokers = true
	r, err := ask[*wire.DescribeClusterResponse](ctx, b, q)
	if err == nil {
		err = refusal("describe cluster", r.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	settings, err := defaults(ctx, b)
	if err != nil {
		return nil, err
	}
	var nodes []*Node
	for _, x := range r.Brokers {
		n := &Node{ID: model.NodeID(x.BrokerID), Address: net.JoinHostPort(x.Host, strconv.Itoa(int(x.Port))), Fenced: x.IsFenced}
		if x.Rack != nil {
			n.Rack = *x.Rack
		}
		name := strconv.Itoa(int(n.ID))
		n.Drained = slices.Contains(settings[Drained], name)
		for _, m := range settings[Maintenance] {
			id, until, _ := strings.Cut(m, ":")
			if ms, err := strconv.ParseInt(until, 10, 64); id == name && err == nil && now.UnixMilli() < ms {
				n.Maintenance = new(time.UnixMilli(ms).UTC())
			}
		}
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
	return nodes, nil
}

// defaults returns the cluster-wide Drained and Maintenance lists.
func defaults(ctx context.Context, b cluster.Broker) (map[string][]string, error) {
	const broker = 4 // An empty resource name selects the cluster-wide defaults.
	q := wire.NewDescribeConfigsRequest()
	x := wire.Extend(&q.Resources)
	x.ResourceType, x.ConfigurationKeys = broker, []string{Drained, Maintenance}
	r, err := ask[*wire.DescribeConfigsResponse](ctx, b, q)
	if err != nil {
		return nil, err
	}
	out := map[string][]string{}
	for _, of := range r.Results {
		if err := refusal("describe the settings of all brokers", of.ErrorCode); err != nil {
			return nil, err
		}
		for _, c := range of.Configs {
			if c.Value != nil && *c.Value != "" {
				out[c.Name] = strings.Split(*c.Value, ",")
			}
		}
	}
	return out, nil
}

// Node returns the node with an ID, or an empty Node if it no longer exists.
func (h *Cluster) Node(id int32) *Node {
	for _, of := range [][]*Node{h.Nodes, h.Controllers} {
		for _, n := range of {
			if n.ID == model.NodeID(id) {
				return n
			}
		}
	}
	return &Node{}
}

// askSecure determines whether nodes authenticate each other with the cluster key.
func (h *Cluster) askSecure(ctx context.Context, b cluster.Broker) error {
	q := wire.NewApiVersionsRequest()
	q.ClientSoftwareName, q.ClientSoftwareVersion = "barnabas", "health"
	r, err := ask[*wire.ApiVersionsResponse](ctx, b, q)
	if err != nil {
		return err
	}
	for _, f := range r.FinalizedFeatures {
		if f.Name == clustertls.Feature {
			h.Secure = clustertls.Step(f.MaxVersionLevel).String()
		}
	}
	return nil
}

// IsSecured reports whether every node must authenticate with the cluster key.
func (h *Cluster) IsSecured() bool { return h.Secure == clustertls.RejectPlain.String() }

// controllerPatience is the timeout for the controller's responses. A failover, if one is possible, takes less.
const controllerPatience = 5 * time.Second

// askController fetches what only the active controller knows. A missing controller is not an error: the rest of
// the report matters most when a majority of voters is down.
func (h *Cluster) askController(ctx context.Context, b cluster.Broker) error {
	soon, cancel := context.WithTimeout(ctx, controllerPatience)
	defer cancel()
	err := h.askQuorum(soon, b)
	if err == nil {
		err = h.askMoving(soon, b)
	}
	if err != nil && ctx.Err() == nil && (soon.Err() != nil || cluster.Retriable(err)) {
		h.Controller = model.NoNode
		return nil
	}
	return err
}

// askMoving counts the partitions being reassigned.
func (h *Cluster) askMoving(ctx context.Context, b cluster.Broker) error {
	moving, err := ask[*wire.ListPartitionReassignmentsResponse](ctx, b, wire.NewListPartitionReassignmentsRequest())
	if err == nil {
		err = refusal("list reassignments", moving.ErrorCode)
	}
	if err != nil {
		return err
	}
	for _, t := range moving.Topics {
		h.Moving += len(t.Partitions)
	}
	return nil
}

// askQuorum records the metadata quorum's leader, voters and lag.
func (h *Cluster) askQuorum(ctx context.Context, b cluster.Broker) error {
	p, err := h.Quorum(ctx, b)
	if err != nil {
		return err
	}
	h.Controller = model.NodeID(p.LeaderID)
	end := p.HighWatermark
	h.voters = len(p.CurrentVoters)
	for _, v := range p.CurrentVoters {
		h.Node(v.ReplicaID).Votes = true
	}
	for _, v := range slices.Concat(p.CurrentVoters, p.Observers) {
		if v.LogEndOffset >= 0 {
			h.Node(v.ReplicaID).Lag = new(max(0, end-v.LogEndOffset))
		}
	}
	return nil
}

// Quorum describes the metadata quorum. Quorum members that are not in h.Nodes are added to h.Controllers.
func (h *Cluster) Quorum(ctx context.Context, b cluster.Broker) (*wire.DescribeQuorumResponsePartitionData, error) {
	q := wire.NewDescribeQuorumRequest()
	q.IncludeLogDirReports = true
	t := wire.Extend(&q.Topics)
	t.TopicName = "__cluster_metadata"
	wire.Extend(&t.Partitions).PartitionIndex = 0
	r, err := ask[*wire.DescribeQuorumResponse](ctx, b, q)
	if err == nil {
		err = refusal("describe quorum", r.ErrorCode)
	}
	if err == nil && (len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1) {
		err = errors.New("describe quorum: the response omits the metadata log")
	}
	if err != nil {
		return nil, err
	}
	h.findControllers(r)
	h.attachLogDirs(r.LogDirReports)
	return &r.Topics[0].Partitions[0], nil
}

// silence is how long a controller may go without fetching before it counts as down. Controllers fetch twice a
// second and send no heartbeats.
const silence = 3 * time.Second

// findControllers records the quorum members that are not brokers.
func (h *Cluster) findControllers(r *wire.DescribeQuorumResponse) {
	p := &r.Topics[0].Partitions[0]
	fetched := map[int32]int64{}
	for _, v := range slices.Concat(p.CurrentVoters, p.Observers) {
		fetched[v.ReplicaID] = max(fetched[v.ReplicaID], v.LastFetchTimestamp)
	}
	h.Controllers = nil
	for _, x := range r.Nodes {
		if len(x.Listeners) == 0 || h.Node(x.NodeID).Address != "" {
			continue
		}
		h.Controllers = append(h.Controllers, &Node{
			ID: model.NodeID(x.NodeID), Address: net.JoinHostPort(x.Listeners[0].Host, strconv.Itoa(int(x.Listeners[0].Port))), Role: "controller",
			Fenced: fetched[p.LeaderID]-fetched[x.NodeID] > silence.Milliseconds(), // Both times are from the leader's clock.
		})
	}
	slices.SortFunc(h.Controllers, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
}

// count adds a topic's partitions to the cluster and node totals.
func (h *Cluster) count(t *wire.MetadataResponseTopic) {
	for _, p := range t.Partitions {
		h.Partitions++
		if p.LeaderID < 0 {
			h.Leaderless++
		} else {
			h.Node(p.LeaderID).Leads++
		}
		if len(p.IsrNodes) < len(p.ReplicaNodes) {
			h.Behind++
		}
		for _, id := range p.ReplicaNodes {
			n := h.Node(id)
			n.Copies++
			if !slices.Contains(p.IsrNodes, id) {
				n.Behind++
			}
		}
	}
}

// chainedTopics returns the topics that use chain replication. Kafka has none.
func chainedTopics(ctx context.Context, b cluster.Broker, topics []wire.MetadataResponseTopic) (map[string]bool, error) {
	const topic = 2
	q := wire.NewDescribeConfigsRequest()
	for _, t := range topics {
		if t.Name != nil {
			x := wire.Extend(&q.Resources)
			x.ResourceType, x.ResourceName, x.ConfigurationKeys = topic, *t.Name, []string{"replication.mode"}
		}
	}
	r, err := ask[*wire.DescribeConfigsResponse](ctx, b, q)
	if err != nil {
		return nil, err
	}
	chained := map[string]bool{}
	for _, of := range r.Results { // Some topics may have been deleted since.
		for _, c := range of.Configs {
			if c.Value != nil && *c.Value == "chain" {
				chained[of.ResourceName] = true
			}
		}
	}
	return chained, nil
}

// countRoles adds a topic's chain roles to the nodes' totals.
func (h *Cluster) countRoles(t *wire.MetadataResponseTopic) {
	for _, p := range t.Partitions {
		of := metadata.Partition{Leader: model.NodeID(p.LeaderID), Replicas: nodeIDs(p.ReplicaNodes), ISR: nodeIDs(p.IsrNodes)}
		chain := of.Chain()
		for _, n := range h.Nodes {
			if n.Chains == nil {
				n.Chains = &Roles{}
			}
			n.Chains.Add(metadata.RoleIn(chain, n.ID))
		}
	}
}

func nodeIDs(all []int32) []model.NodeID {
	ids := make([]model.NodeID, len(all))
	for i, id := range all {
		ids[i] = model.NodeID(id)
	}
	return ids
}

// judge fills in h.Problems.
func (h *Cluster) judge() {
	say := func(bad bool, format string, args ...any) {
		if bad {
			h.Problems = append(h.Problems, fmt.Sprintf(format, args...))
		}
	}
	say(h.Controller < 0, "no active controller: metadata cannot change until a majority of voters is up")
	for _, n := range slices.Concat(h.Controllers, h.Nodes) {
		say(n.Fenced && n.Maintenance == nil, "node %d does not answer", n.ID)
		say(n.Fenced && n.Maintenance != nil, "node %d is down for maintenance", n.ID)
		h.Problems = append(h.Problems, n.logDirProblems()...)
	}
	able := len(h.Controllers) // Potential voters. With dedicated controllers, brokers normally do not vote.
	if able == 0 || slices.ContainsFunc(h.Nodes, func(n *Node) bool { return n.Votes }) {
		able += len(h.Nodes)
	}
	say(h.Controller >= 0 && able >= 3 && h.voters < 3, "the metadata quorum has only %s; more voters are added within seconds", plural(h.voters, "node"))
	say(h.Secure != "" && !h.IsSecured(), "cluster secure stopped at step %q: run it again", h.Secure)
	say(h.Leaderless > 0, "%s without a leader (compare the replicas with: barnabas partition elect --unclean --dry-run)", plural(h.Leaderless, "partition"))
	say(h.Behind > 0, "%s under-replicated", plural(h.Behind, "partition"))
}

func plural(n int, what string) string {
	if n != 1 {
		what += "s"
	}
	return strconv.Itoa(n) + " " + what
}
