// Package chains lists and edits replication chains, and moves topics to the nodes of their chain.
package chains

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/internal/ops/reassign"
	"github.com/barnabas-log/barnabas/model"
)

// Report describes a chain and its topics.
type Report struct {
	Name       string `json:"name"`
	From       string `json:"from"`
	To         string `json:"to"`
	Nodes      []Node `json:"nodes"`
	Topics     int    `json:"topics"`
	Partitions int    `json:"partitions"`
	// Elsewhere counts the partitions of the chain's topics whose replicas differ from its nodes.
	Elsewhere int `json:"elsewhere"`
}

// Node is a member of a chain.
type Node struct {
	Node  model.NodeID `json:"node"`
	Role  string       `json:"role"` // solo, head, middle or tail
	State string       `json:"state"`
}

// List describes all chains.
func List(ctx context.Context, a *admin.Client) ([]*Report, error) {
	l, err := reassign.ReadPlacement(ctx, a)
	if err != nil {
		return nil, err
	}
	reports := []*Report{}
	for i := range l.Chains {
		reports = append(reports, describe(&l.Chains[i], l))
	}
	return reports, nil
}

func describe(c *config.Chain, l *reassign.Layout) *Report {
	r := &Report{Name: c.Name, From: c.From, To: c.To}
	nodes := nodesOf(c)
	for _, id := range nodes {
		state := "unknown"
		if at := slices.IndexFunc(l.Nodes, func(n *health.Node) bool { return n.ID == id }); at >= 0 {
			state = l.Nodes[at].State(time.Now())
		}
		r.Nodes = append(r.Nodes, Node{id, metadata.RoleIn(nodes, id), state})
	}
	topics := map[string]bool{}
	for _, p := range l.Partitions {
		if c.Holds(p.Topic) {
			topics[p.Topic] = true
			r.Partitions++
			if !slices.Equal(p.Replicas, nodes) {
				r.Elsewhere++
			}
		}
	}
	r.Topics = len(topics)
	return r
}

func nodesOf(c *config.Chain) []model.NodeID {
	ids := make([]model.NodeID, len(c.Nodes))
	for i, n := range c.Nodes {
		ids[i] = model.NodeID(n)
	}
	return ids
}
