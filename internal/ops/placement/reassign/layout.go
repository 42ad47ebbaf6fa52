// Package reassign moves replicas between nodes: it rebalances a cluster, drains and removes nodes, and changes
// replication factors. Package planner computes the plans; this package reads the cluster and executes them.
//
// Every operation can be interrupted through its context, and resumes when it is called again.
//
// Most of its tests are in internal/cli and internal/test/simulation.
package reassign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/survey"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
)

// Layout is a cluster's replica placement and the nodes available for replicas.
type Layout struct {
	// readOnly maps the partitions with a read-only leader to that leader. No replica follows it, so the planner sees none.
	readOnly map[model.Partition]model.NodeID

	// Nodes are the registered brokers.
	Nodes []*health.Node
	// Partitions have the replicas that remain once the reassignments in progress complete.
	Partitions []planner.Partition
	// Moving holds the reassignments in progress.
	Moving map[model.Partition]admin.Reassignment
	// Chains pin their topics to nodes. ChainsInMetadata is false if they come from the nodes' configuration files.
	Chains           []config.Chain
	ChainsInMetadata bool

	// reader does not wait again for the nodes that have been silent.
	reader *admin.Client
	// survey keeps all partitions, whichever are removed from Partitions.
	survey *survey.Survey
	byID   map[model.Partition]*planner.Partition
}

// ReadLayout fetches everything that a reassignment plan needs.
func ReadLayout(ctx context.Context, a *admin.Client) (*Layout, error) {
	l, err := read(ctx, a, snapshot.Needs{Sizes: true})
	if err != nil {
		return nil, err
	}
	for i := range l.survey.Cluster.Nodes {
		n := &l.survey.Cluster.Nodes[i]
		n.Cordoned = n.Cordoned || len(n.Dirs) == 0 // A node that does not respond gets no new replicas.
		if len(n.Dirs) > 0 {
			n.DiskLimit = cmp.Or(diskLimit(ctx, l.reader, n.ID), n.DiskLimit)
		}
	}
	l.hideReadOnlyLeaders(ctx, a)
	return l, nil
}

// missingSizes returns the gaps of a layout from [ReadLayout].
func (l *Layout) missingSizes() error {
	var missing incomplete.List
	for _, n := range l.survey.Cluster.Nodes {
		if l.survey.Cluster.Measured && len(n.Dirs) == 0 && !n.Down && !n.ControllerOnly {
			cause := cmp.Or(l.survey.Silent[n.ID], errors.New("it has reported no usable log directory"))
			missing.Warn("the sizes on that node", &admin.Error{Node: n.ID, Err: cause})
		}
	}
	return missing.Err()
}

// checkResponds fails if a live node has not responded. It may be healthy, and only be out of this client's reach, so a plan that
// avoids it would leave the replicas badly placed for good.
func (l *Layout) checkResponds(id model.NodeID) error {
	if err := l.survey.Silent[id]; err != nil {
		return incomplete.Fail("whether it can take replicas", &admin.Error{Node: id, Err: err})
	}
	return nil
}

// resize is [planner.Resize], unless a node that could get one of the new replicas has not responded.
func (l *Layout) resize(factor func(*planner.Partition) int) (map[model.Partition][]model.NodeID, error) {
	for _, id := range slices.Sorted(maps.Keys(l.survey.Silent)) {
		couldGoThere := func(p planner.Partition) bool {
			return factor(&p) > len(p.Replicas) && !slices.Contains(p.Replicas, id)
		}
		if !l.survey.Cluster.Node(id).Drained && slices.ContainsFunc(l.Partitions, couldGoThere) {
			return nil, l.checkResponds(id)
		}
	}
	return planner.Resize(l.survey.Cluster, factor)
}

// isUnmeasured reports whether no node has reported the size of a partition, and one that might have it has reported nothing at all.
func (l *Layout) isUnmeasured(p planner.Partition) bool {
	hasNotReported := func(id model.NodeID) bool {
		n := l.survey.Cluster.Node(id)
		return n == nil || len(n.Dirs) == 0
	}
	return l.survey.Cluster.Measured && len(p.Logs) == 0 && slices.ContainsFunc(p.Replicas, hasNotReported)
}

func (l *Layout) hideReadOnlyLeaders(ctx context.Context, a *admin.Client) {
	partitions := l.survey.Cluster.Partitions
	if !slices.ContainsFunc(partitions, func(p planner.Partition) bool { return len(p.ISR) == 1 && len(p.Current()) > 1 }) {
		return
	}
	readOnly, _ := health.ReadOnly(ctx, a.Cluster()) // A Kafka with ZooKeeper has no response, and no such partitions.
	l.readOnly = map[model.Partition]model.NodeID{}
	for i := range partitions {
		if p := &partitions[i]; readOnly[p.Partition] {
			l.readOnly[p.Partition], p.Leader = p.Leader, model.NoNode
		}
	}
}

// ReadPlacement is like [ReadLayout] without the sizes of partitions, which is enough for a report but not for a plan.
func ReadPlacement(ctx context.Context, a *admin.Client) (*Layout, error) {
	return read(ctx, a, snapshot.Needs{})
}

func read(ctx context.Context, a *admin.Client, needs snapshot.Needs) (_ *Layout, err error) {
	l := &Layout{reader: snapshot.Patient().Prompt(a)}
	// List the reassignments before the partitions, so that one that completes between the two requests is not missed.
	if l.Moving, err = a.Reassignments(ctx); err != nil {
		return nil, adminerr.Cause(err)
	}
	taken, err := snapshot.Take(ctx, l.reader.Cluster(), needs)
	if err != nil {
		return nil, err
	}
	taken.Controller.Moving = l.Moving
	l.Nodes, l.survey = health.NodesOf(taken.Nodes, time.Now()), survey.Of(taken, time.Now())
	l.Chains, l.ChainsInMetadata, err = ReadChains(ctx, l.reader)
	if err != nil {
		return nil, err
	}

	c := l.survey.Cluster
	l.byID = make(map[model.Partition]*planner.Partition, len(c.Partitions))
	for i := range c.Partitions {
		p := &c.Partitions[i]
		l.byID[p.Partition], p.Chained = p, l.ChainOf(p.Topic) != nil
	}
	l.Partitions = c.Partitions
	return l, nil
}

// isDown reports whether a broker is fenced or unknown.
func (l *Layout) isDown(id model.NodeID) bool {
	n := l.survey.Cluster.Node(id)
	return n == nil || n.Down
}

// countReplicas asks the controller how many replicas a node has, and how many of them belong to topics that the
// caller may not describe. Kafka and earlier releases do not say, so the node's log directories stand in for hidden,
// and total is 0.
func (l *Layout) countReplicas(ctx context.Context, a *admin.Client, id model.NodeID) (total, hidden int, err error) {
	node := &health.Node{ID: id}
	h := &health.Cluster{Nodes: []*health.Node{node}}
	err = cluster.Retry(ctx, func() error {
		_, err := h.Quorum(ctx, a.Cluster())
		return err
	})
	switch {
	case h.CoversAllTopics():
		return node.Copies + node.Adding, node.Hidden, nil
	case err == nil || errors.Is(err, conn.ErrUnsupported):
		return 0, l.survey.Unlisted[id], nil
	}
	return 0, 0, err
}

// CheckNode returns an error that lists the existing nodes if there is none with the given id.
func (l *Layout) CheckNode(id model.NodeID) error { return checkNode(id, l.Nodes) }

func checkNode(id model.NodeID, nodes []*health.Node) error {
	var names []string
	for _, n := range nodes {
		if n.ID == id {
			return nil
		}
		names = append(names, strconv.Itoa(int(n.ID)))
	}
	return fmt.Errorf("the cluster has no node %d: it has %s", id, strings.Join(names, ", "))
}

// RemoveLeaderless removes the partitions that cannot move, because there is no source to replicate from, from
// l.Partitions.
func (l *Layout) RemoveLeaderless() {
	l.Partitions = slices.DeleteFunc(slices.Clone(l.Partitions), func(p planner.Partition) bool { return p.Leader == model.NoNode })
}

// ChainOf returns the chain that hosts a topic, or nil.
func (l *Layout) ChainOf(topic string) *config.Chain {
	return (&config.Cluster{Chains: l.Chains}).ChainOf(topic)
}

// ReadChains returns a cluster's chains. Kafka has none. If inMetadata is false, they come from the nodes' configuration
// files.
func ReadChains(ctx context.Context, a *admin.Client) (chains []config.Chain, inMetadata bool, err error) {
	options := dynconfig.DescribeOptions{Keys: []string{config.ChainsKey}}
	found, err := dynconfig.Describe(ctx, a.Once(), dynconfig.BrokerDefaults(), options)
	if _, inMetadata = dynconfig.Values(found)[config.ChainsKey]; err == nil && !inMetadata {
		found, err = dynconfig.DescribeAnyBroker(ctx, a.Once(), options)
	}
	value := dynconfig.Values(found)[config.ChainsKey]
	if err != nil || value == "" {
		return nil, inMetadata, err
	}
	chains, err = config.ParseChains(strings.Split(value, ","))
	return chains, inMetadata, err
}
