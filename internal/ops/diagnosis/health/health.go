// Package health reports on a cluster's nodes, metadata quorum and problems. A report is a function of a snapshot, so
// all callers get the same result and it works with any Kafka cluster.
package health

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/kraft/survival"
	"github.com/barnabas-log/barnabas/internal/lib/cgroup"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/survey"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/finding"
	"github.com/barnabas-log/barnabas/internal/private/nodereport"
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
	Controllers []*Node `json:"controllers,omitempty"`
	Partitions  int     `json:"partitions"`
	Leaderless  int     `json:"withoutLeader"`    // -1 if unknown.
	Behind      int     `json:"withTooFewInSync"` // -1 if unknown.
	Moving      int     `json:"moving"`           // -1 if no controller has responded.
	// Findings are sorted with the worst first. Problems has the texts of the problems, and Warnings those of the warnings and notices.
	Findings []finding.Finding `json:"findings,omitempty"`
	Problems []string          `json:"problems"`
	Warnings []string          `json:"warnings,omitempty"`
	// Survival is nil without an active controller, and Balancer also with Kafka's or that of an earlier release.
	Survival *survival.Report `json:"survival,omitempty"`
	Balancer *Balancer        `json:"balancer,omitempty"`
	// Secure is the step of 'cluster secure' that the queried node has reached, or "" for none.
	Secure string `json:"secure,omitempty"`
	// KeyRotation is the phase of an unfinished rotation of the cluster key, or "".
	KeyRotation string `json:"key_rotation,omitempty"`
	// Elections says what partitions wait for, and then lists the most recent elections. Both parts are limited.
	Elections     []Election `json:"elections,omitempty"`
	elections     []wire.DescribeQuorumResponseElection
	voters        int // Size of the quorum, including controller-only nodes.
	laggingVoters []int32
	// isCounted means that the counts come from the controller, and so cover all topics.
	isCounted bool
	// votersAdvice is set if the controller has not responded.
	votersAdvice string
	metadataEnd  int64            // The high watermark of the metadata log.
	layout       *planner.Cluster // Set together with Survival.
	topics       map[string]topicSettings
	// moving has the reassignments. The replicas that they are adding are not part of the replication factor.
	moving map[model.Partition]admin.Reassignment
}

// forgetReplicaStates marks the counts of offline and under-replicated partitions as unknown. Without an active controller they no longer
// change, whichever nodes fail. The findings keep what was last known.
func (h *Cluster) forgetReplicaStates() {
	h.Leaderless, h.Behind = -1, -1
	for _, n := range h.Nodes {
		n.Behind = -1
	}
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
	Behind int    `json:"behind"` // -1 if unknown.
	// Adding counts the targets of moves that are not in sync yet. They are not included in Copies.
	Adding int `json:"adding,omitempty"`
	// Hidden counts the replicas of topics that the caller may not describe. They are included in Copies or Adding.
	Hidden int `json:"hidden,omitempty"`
	// Chains counts the node's roles in chain replication. It is nil if the cluster has no chains.
	Chains *metadata.Roles `json:"chains,omitempty"`
	// Drained means that the node receives no replicas.
	Drained bool `json:"drained,omitempty"`
	// Demotion is nil unless the broker is running and demoted.
	Demotion *Demotion `json:"demotion,omitempty"`
	// Maintenance is when the node's maintenance mode ends, or nil. Until then its replicas are not rebuilt
	// elsewhere.
	Maintenance *time.Time `json:"maintenance,omitempty"`
	// LogDirs is empty if the broker is fenced, or it or the controller does not report directories.
	LogDirs []nodereport.LogDir `json:"logDirs,omitempty"`
	// Version is empty if LogDirs is.
	Version string `json:"version,omitempty"`
	// RemoteStorage is nil if the node has neither tiered partitions nor backups, or is fenced.
	RemoteStorage *nodereport.RemoteStorage `json:"remoteStorage,omitempty"`
	// RouteWarning says why the node replicates over a weaker listener than its configuration asks for.
	RouteWarning string `json:"routeWarning,omitempty"`
	// ForeignSeed is set if the addresses that the node is configured to join lead only to other clusters.
	ForeignSeed *nodereport.ForeignNode `json:"foreignSeed,omitempty"`
	// CPUThrottling is set while the node's CPU limit slows it down.
	CPUThrottling *cgroup.Throttling `json:"cpuThrottling,omitempty"`

	findings []finding.Finding
	clocks   nodereport.Clocks
}

// State describes a node's state in a few words, such as "up, drained".
func (n *Node) State(now time.Time) string {
	state := "up"
	if n.Fenced {
		state = "down"
	}
	if n.Demotion != nil {
		state += ", " + n.Demotion.State()
	}
	for _, s := range []nodereport.DirState{nodereport.DirFull, nodereport.DirStalled, nodereport.DirOffline} {
		if slices.ContainsFunc(n.LogDirs, func(d nodereport.LogDir) bool { return d.State == s }) {
			state += ", disk " + string(s)
		}
	}
	if slices.ContainsFunc(n.LogDirs, func(d nodereport.LogDir) bool { return d.DamagedPartitions > 0 }) {
		state += ", damaged logs"
	}
	if slices.ContainsFunc(n.LogDirs, func(d nodereport.LogDir) bool { return d.OfflinePartitions > 0 }) {
		state += ", offline replicas"
	}
	if n.Drained {
		state += ", drained"
	}
	if n.Maintenance != nil {
		state += ", maintenance for " + phrase.Duration(n.Maintenance.Sub(now))
	}
	return state
}

// Needs returns the parts of a snapshot that a whole report takes.
func Needs() snapshot.Needs {
	needs := SummaryNeeds()
	needs.Disks, needs.BrokerKeys, needs.TopicKeys = true, brokerKeys(), topicKeys
	return needs
}

// SummaryNeeds returns the parts of a snapshot that [Summarize] takes.
func SummaryNeeds() snapshot.Needs {
	return snapshot.Needs{Features: true, Reassignments: true, ReplicaCounts: true}
}

// Examine takes a snapshot of a cluster and returns its health report.
func Examine(ctx context.Context, b cluster.Broker, now time.Time) (*Cluster, error) {
	s, err := snapshot.Take(ctx, b, Needs())
	if err = cmp.Or(err, s.TopicSettingsErr); err != nil {
		return nil, err
	}
	return Assess(ctx, b, s, now), nil
}

// Summarize returns what the controller and the metadata say. It omits what [Assess] adds.
func Summarize(s *snapshot.Snapshot, now time.Time) *Cluster {
	h := &Cluster{Nodes: NodesOf(s.Nodes, now), Problems: []string{}}
	if s.Metadata.ClusterID != nil {
		h.ID = *s.Metadata.ClusterID
	}
	h.attachSecureStep(s.Features)
	h.attachController(s.Controller)
	if !h.isCounted {
		for i := range s.Metadata.Topics {
			h.count(&s.Metadata.Topics[i])
		}
	}
	h.nameElections(s.Metadata)
	h.findProblems(now)
	if h.Controller == model.NoNode {
		h.forgetReplicaStates()
	}
	return h
}

// FromMetadata builds a report from a Metadata response alone, for a client that is not authorized to describe the
// cluster. Such a client cannot see whether there is a controller, so any broker that is listed but silent casts doubt on the metadata.
func FromMetadata(meta *wire.MetadataResponse, hasSilentBroker bool) *Cluster {
	h := &Cluster{Controller: model.NoNode, Problems: []string{}}
	if meta.ClusterID != nil {
		h.ID = *meta.ClusterID
	}
	for _, x := range meta.Brokers {
		n := &Node{ID: model.NodeID(x.NodeID), Address: net.JoinHostPort(x.Host, strconv.Itoa(int(x.Port)))}
		if x.Rack != nil {
			n.Rack = *x.Rack
		}
		h.Nodes = append(h.Nodes, n)
	}
	slices.SortFunc(h.Nodes, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
	for i := range meta.Topics {
		h.count(&meta.Topics[i])
	}
	h.findPartitionProblems()
	if hasSilentBroker && h.Leaderless == 0 { // Partitions that are known to be offline are still worth showing.
		h.forgetReplicaStates()
	}
	return h
}

// Nodes returns the registered brokers, sorted by ID, without replica counts.
func Nodes(ctx context.Context, b cluster.Broker, now time.Time) ([]*Node, error) {
	registered, err := snapshot.Nodes(ctx, b)
	return NodesOf(registered, now), err
}

// NodesOf is [Nodes] for those of a snapshot.
func NodesOf(registered []snapshot.Node, now time.Time) (nodes []*Node) {
	for _, x := range registered {
		n := &Node{ID: x.ID, Address: x.Address, Rack: x.Rack, Fenced: x.IsFenced, Drained: x.IsDrained}
		if now.Before(x.MaintenanceEnd) {
			n.Maintenance = &x.MaintenanceEnd
		}
		nodes = append(nodes, n)
	}
	return nodes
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

// attachSecureStep determines whether nodes authenticate each other with the cluster key.
func (h *Cluster) attachSecureStep(features map[string]int16) {
	if level, isOn := features[clustertls.RotationFeature]; isOn {
		h.KeyRotation = clustertls.Phase(level).String()
	}
	if level, isOn := features[clustertls.Feature]; isOn {
		h.Secure = clustertls.Step(level).String()
	}
}

// IsSecured reports whether every node must authenticate with the cluster key.
func (h *Cluster) IsSecured() bool { return h.Secure == clustertls.RejectPlain.String() }

func (h *Cluster) attachController(c snapshot.Controller) {
	h.Controller = c.ID
	h.Moving, h.moving = len(c.Moving), c.Moving
	if c.Moving == nil {
		h.Moving, h.votersAdvice = -1, AdviseOnVoters(c.KnownVoters)
	}
	if c.Quorum != nil {
		h.AttachQuorum(c.Quorum)
		h.attachVoters(c.Quorum.Log())
	}
}

// attachVoters records the metadata quorum's voters and their lag.
func (h *Cluster) attachVoters(p *wire.DescribeQuorumResponsePartitionData) {
	end := p.HighWatermark
	h.voters, h.laggingVoters, h.metadataEnd = len(p.CurrentVoters), laggingVoters(p), end
	for _, v := range p.CurrentVoters {
		h.Node(v.ReplicaID).Votes = true
	}
	for _, v := range slices.Concat(p.Observers, p.CurrentVoters) { // A voter's previous disk may still be listed as an observer.
		if v.LogEndOffset >= 0 {
			h.Node(v.ReplicaID).Lag = new(max(0, end-v.LogEndOffset))
		}
	}
}

// Quorum describes the metadata quorum, and calls [Cluster.AttachQuorum].
func (h *Cluster) Quorum(ctx context.Context, b cluster.Broker) (*wire.DescribeQuorumResponsePartitionData, error) {
	quorum, err := snapshot.DescribeQuorum(ctx, b, snapshot.QuorumParts{NodeReports: true, ReplicaCounts: true})
	if err != nil {
		return nil, err
	}
	h.AttachQuorum(quorum)
	return quorum.Log(), nil
}

// AttachQuorum adds what the controller says about h.Nodes. Quorum members that are not among them are added to h.Controllers.
func (h *Cluster) AttachQuorum(quorum *snapshot.Quorum) {
	h.findControllers(quorum)
	h.attachLogDirs(quorum.LogDirReports)
	h.attachCounts(quorum.DescribeQuorumResponse)
	h.attachDemotions(quorum.Demotions)
	h.elections = quorum.Elections
}

// findControllers records the quorum members that are not brokers.
func (h *Cluster) findControllers(quorum *snapshot.Quorum) {
	h.Controllers = nil
	for _, x := range quorum.Nodes {
		if len(x.Listeners) == 0 || h.Node(x.NodeID).Address != "" {
			continue
		}
		h.Controllers = append(h.Controllers, &Node{
			ID: model.NodeID(x.NodeID), Address: net.JoinHostPort(x.Listeners[0].Host, strconv.Itoa(int(x.Listeners[0].Port))), Role: "controller", Rack: x.Rack,
			Fenced: survey.IsControllerDown(quorum, x.NodeID),
		})
	}
	slices.SortFunc(h.Controllers, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
}

// attachCounts records the controller's partition and replica counts. Kafka and earlier releases report none.
func (h *Cluster) attachCounts(r *wire.DescribeQuorumResponse) {
	if h.isCounted = r.PartitionCount >= 0; !h.isCounted {
		return
	}
	h.Partitions, h.Leaderless, h.Behind = int(r.PartitionCount), int(r.OfflinePartitionCount), int(r.UnderReplicatedPartitionCount)
	for _, c := range r.ReplicaCounts {
		n := h.Node(c.NodeID)
		n.Copies, n.Adding = int(c.Replicas-c.Adding), int(c.Adding)
		n.Leads, n.Behind, n.Hidden = int(c.Leaders), int(c.OutOfSync), int(c.Hidden)
	}
}

// CoversAllTopics reports whether the counts include the topics that the caller may not describe.
func (h *Cluster) CoversAllTopics() bool { return h.isCounted }

// count adds a topic's partitions to the cluster and node totals.
func (h *Cluster) count(t *wire.MetadataResponseTopic) {
	for _, p := range t.Partitions {
		h.Partitions++
		if p.LeaderID < 0 {
			h.Leaderless++
		} else {
			h.Node(p.LeaderID).Leads++
		}
		var adding []model.NodeID
		if t.Name != nil {
			adding = h.moving[model.Partition{Topic: *t.Name, Index: p.PartitionIndex}].Adding
		}
		if len(p.IsrNodes) < len(p.ReplicaNodes)-len(adding) {
			h.Behind++
		}
		for _, id := range p.ReplicaNodes {
			switch n := h.Node(id); {
			case slices.Contains(p.IsrNodes, id):
				n.Copies++
			case slices.Contains(adding, model.NodeID(id)):
				n.Adding++
			default:
				n.Copies++
				n.Behind++
			}
		}
	}
}

// countRoles adds a topic's chain roles to the nodes' totals.
func (h *Cluster) countRoles(t *wire.MetadataResponseTopic) {
	for _, p := range t.Partitions {
		of := metadata.Partition{Leader: model.NodeID(p.LeaderID), Replicas: snapshot.NodeIDs(p.ReplicaNodes), ISR: snapshot.NodeIDs(p.IsrNodes)}
		chain := of.Chain()
		for _, n := range h.Nodes {
			if n.Chains == nil {
				n.Chains = &metadata.Roles{}
			}
			n.Chains.Add(metadata.RoleIn(chain, n.ID))
		}
	}
}
