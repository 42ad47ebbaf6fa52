package node

import (
	"slices"
	"testing"
)

// Cluster describes nodes that join the first one.
type Cluster struct {
	Size int
	// Options are the settings of all nodes.
	Options []string
	// OptionsOf, if not nil, returns further settings of a node. IDs start at 1.
	OptionsOf func(id int) []string
	// Program is the nodes' first [Node.Program].
	Program string
}

// StartCluster starts nodes with the same settings. See [Cluster.Start].
func StartCluster(t *testing.T, size int, options ...string) []*Node {
	t.Helper()
	return Cluster{Size: size, Options: options}.Start(t)
}

// Start starts the nodes one by one, and returns them in the order of their IDs. They serve clients, but may not be
// voters yet. Several nodes are killed when the test ends, because the last controlled shutdown would wait for a quorum.
func (c Cluster) Start(t *testing.T) (nodes []*Node) {
	t.Helper()
	for id := 1; id <= c.Size; id++ {
		options := slices.Clone(c.Options)
		if c.OptionsOf != nil {
			options = append(options, c.OptionsOf(id)...)
		}
		if id > 1 {
			options = append(options, "cluster.join="+nodes[0].Addr)
		}
		n := New(t, options...)
		if c.Size > 1 {
			t.Cleanup(n.killAfterTest)
		}
		n.Program = c.Program
		n.Again()
		nodes = append(nodes, n)
	}
	return nodes
}

// killAfterTest fails the test if the node has crashed. It leaves a failed test's node to New, which dumps its goroutines.
func (n *Node) killAfterTest() {
	if !n.running || n.t.Failed() {
		return
	}
	n.running = false
	if err := n.process.Kill(); err != nil {
		n.t.Errorf("the broker ended badly: %v", err)
	}
}

// Seeds returns the addresses of nodes.
func Seeds(nodes []*Node) (addresses []string) {
	for _, n := range nodes {
		addresses = append(addresses, n.Addr)
	}
	return addresses
}
