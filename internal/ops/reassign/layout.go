// Package reassign moves replicas between nodes: it rebalances a cluster, drains and removes nodes, and changes
// replication factors. Package balance computes the plans; this package reads the cluster and executes them.
//
// Every operation can be interrupted through its context, and resumes when it is called again.
package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/internal/ops/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
)

// Layout is a cluster's replica placement and the nodes available for replicas.
type Layout struct {
	// Nodes are the registered brokers.
	Nodes []*health.Node
	// Partitions have the replicas that remain once the reassignments in progress complete.
	Partitions []balance.Partition
	// Moving holds the reassignments in progress.
	Moving map[model.Partition]admin.Reassignment
	// Chains pin their topics to nodes. ChainsInMetadata is false if they come from the nodes' configuration files.
	Chains           []config.Chain
	ChainsInMetadata bool

	targets []balance.Node
	fenced  map[model.NodeID]bool
	// leader maps each partition to its leader, or to model.NoNode. A leaderless partition cannot be reassigned
	// because there is no source to replicate from.
	leader map[model.Partition]model.NodeID
	inSync map[model.Partition][]model.NodeID
	// unlisted counts the logs of each live node whose partitions are not in the layout.
	unlisted map[model.NodeID]int
}

// ReadLayout fetches everything that a reassignment plan needs.
func ReadLayout(ctx context.Context, a *admin.Client) (*Layout, error) {
	l, err := readNodes(ctx, a)
	if err != nil {
		return nil, err
	}
	// With many partitions, the sizes and the metadata each take a broker tens of milliseconds, so request them together.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var dirs [][]admin.LogDir
	var reading sync.WaitGroup
	reading.Go(func() { dirs = l.readLogDirs(ctx, a) })
	if err = l.readPartitions(ctx, a); err != nil {
		cancel()
	}
	if reading.Wait(); err != nil {
		return nil, err
	}
	l.addSizes(dirs)
	l.countUnlisted(dirs)
	return l, nil
}

// ReadPlacement is like [ReadLayout] without the sizes of partitions, which is enough for a report but not for a plan.
func ReadPlacement(ctx context.Context, a *admin.Client) (*Layout, error) {
	l, err := readNodes(ctx, a)
	if err != nil {
		return nil, err
	}
	return l, l.readPartitions(ctx, a)
}

// readNodes returns a layout without partitions.
func readNodes(ctx context.Context, a *admin.Client) (_ *Layout, err error) {
	l := &Layout{fenced: map[model.NodeID]bool{}}
	// List the reassignments before the partitions, so that one that completes between the two requests is not missed.
	if l.Moving, err = a.Reassignments(ctx); err != nil {
		return nil, adminerr.Cause(err)
	}
	if m, ok := a.Cluster().(*cluster.Map); ok {
		_, _ = m.Metadata(ctx, []string{}, false) // This refreshes the brokers' addresses. The next request reports a failure.
	}
	if l.Nodes, err = health.Nodes(ctx, a.Cluster(), time.Now()); err != nil {
		return nil, err
	}
	unwritable := unwritableNodes(ctx, a.Cluster(), l.Nodes)
	for _, n := range l.Nodes {
		l.fenced[n.ID] = n.Fenced
		l.targets = append(l.targets, balance.Node{ID: n.ID, Rack: n.Rack, Closed: n.Fenced || n.Drained || unwritable[n.ID]})
	}
	l.Chains, l.ChainsInMetadata, err = ReadChains(ctx, a)
	return l, err
}

func (l *Layout) readPartitions(ctx context.Context, a *admin.Client) error {
	topics, err := a.Topics(ctx)
	if _, err := adminerr.Split(err); err != nil { // A topic that is being created or deleted has nothing to move.
		return err
	}
	count := 0
	for _, t := range topics {
		count += len(t.Partitions)
	}
	l.leader, l.inSync = make(map[model.Partition]model.NodeID, count), make(map[model.Partition][]model.NodeID, count)
	l.Partitions = slices.Grow(l.Partitions, count)
	for _, t := range topics {
		for _, p := range t.Partitions {
			id := model.Partition{Topic: t.Name, Index: p.Index}
			l.leader[id], l.inSync[id] = p.Leader, p.InSync
			remaining := slices.DeleteFunc(p.Replicas, func(n model.NodeID) bool { return slices.Contains(l.Moving[id].Removing, n) })
			l.Partitions = append(l.Partitions, balance.Partition{Partition: id, Replicas: remaining})
		}
	}
	return nil
}

// logDirTimeout is the timeout for a node to report its log directories, so that a hung node does not block the plan.
const logDirTimeout = 5 * time.Second

// unwritableNodes returns the brokers whose log directories are all full, stalled or offline. New replicas would never catch
// up there. If the controller does not report directories, no broker is excluded.
func unwritableNodes(ctx context.Context, b cluster.Broker, nodes []*health.Node) map[model.NodeID]bool {
	ctx, cancel := context.WithTimeout(ctx, logDirTimeout)
	defer cancel()
	h := &health.Cluster{Nodes: slices.Clone(nodes)}
	if _, err := h.Quorum(ctx, b); err != nil {
		return nil
	}
	unwritable := map[model.NodeID]bool{}
	for _, n := range nodes {
		unwritable[n.ID] = len(n.LogDirs) > 0 && !slices.ContainsFunc(n.LogDirs, func(d health.LogDir) bool { return d.State == health.DirOnline })
	}
	return unwritable
}

// readLogDirs returns the log directories of each target. A node that does not respond gets no new replicas.
func (l *Layout) readLogDirs(ctx context.Context, a *admin.Client) [][]admin.LogDir {
	ctx, cancel := context.WithTimeout(ctx, logDirTimeout)
	defer cancel()
	all := make([][]admin.LogDir, len(l.targets))
	var asking sync.WaitGroup
	for i := range l.targets {
		if n := &l.targets[i]; !l.fenced[n.ID] {
			asking.Go(func() {
				dirs, err := a.Once().LogDirs(ctx, n.ID)
				all[i], n.Closed = dirs[n.ID], n.Closed || err != nil
			})
		}
	}
	asking.Wait()
	return all
}

// addSizes gives each partition the size of its largest replica.
func (l *Layout) addSizes(dirsByTarget [][]admin.LogDir) {
	byNode := map[model.NodeID][]admin.LogDir{}
	for i, n := range l.targets {
		byNode[n.ID] = dirsByTarget[i]
	}
	for i := range l.Partitions {
		p := &l.Partitions[i]
		for _, nodes := range [][]model.NodeID{p.Replicas, l.Moving[p.Partition].Removing} {
			for _, n := range nodes {
				for _, d := range byNode[n] {
					p.Bytes = max(p.Bytes, d.Bytes[p.Partition])
				}
			}
		}
	}
}

func (l *Layout) countUnlisted(dirsByTarget [][]admin.LogDir) {
	l.unlisted = map[model.NodeID]int{}
	for i, dirs := range dirsByTarget {
		for _, d := range dirs {
			for id := range d.Bytes {
				if _, listed := l.leader[id]; !listed && id.Topic != metadata.LogTopic {
					l.unlisted[l.targets[i].ID]++
				}
			}
		}
	}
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
		return node.Copies, node.Hidden, nil
	case err == nil || errors.Is(err, conn.ErrUnsupported):
		return 0, l.unlisted[id], nil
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

// RemoveLeaderless removes the partitions that cannot move from l.Partitions, and returns them.
func (l *Layout) RemoveLeaderless() (removed []balance.Partition) {
	l.Partitions = slices.DeleteFunc(l.Partitions, func(p balance.Partition) bool {
		leaderless := l.leader[p.Partition] == model.NoNode
		if leaderless {
			removed = append(removed, p)
		}
		return leaderless
	})
	return removed
}

// ChainOf returns the chain that hosts a topic, or nil.
func (l *Layout) ChainOf(topic string) *config.Chain {
	return (&config.Cluster{Chains: l.Chains}).ChainOf(topic)
}

// ReadChains returns a cluster's chains. Kafka has none. If inMetadata is false, they come from the nodes' configuration
// files.
func ReadChains(ctx context.Context, a *admin.Client) (chains []config.Chain, inMetadata bool, err error) {
	read := func(r dynconfig.Resource) (*string, error) {
		found, err := dynconfig.Describe(ctx, a.Once(), r, dynconfig.DescribeOptions{Keys: []string{config.ChainsKey}})
		if err != nil || len(found) == 0 {
			return nil, err
		}
		return found[0].Value, nil
	}
	value, err := read(dynconfig.BrokerDefaults())
	if inMetadata = value != nil; err == nil && !inMetadata {
		var nodes []cluster.Node
		if nodes, err = a.Cluster().Nodes(ctx); err == nil && len(nodes) > 0 {
			value, err = read(dynconfig.OfBroker(nodes[0].ID))
		}
	}
	if err != nil || value == nil || *value == "" {
		return nil, inMetadata, err
	}
	chains, err = config.ParseChains(strings.Split(*value, ","))
	return chains, inMetadata, err
}
