package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// Cluster is a set of nodes by ID. Methods that take several IDs apply to all nodes if they get none.
//
// Several nodes are killed when the test ends, because the last controlled shutdown would wait for a quorum.
type Cluster struct {
	// CLI connects to the first listeners of the running nodes. Replace it to give all commands credentials.
	CLI

	// Size is the number of nodes for [Cluster.Start].
	Size int
	// Options are the settings of all nodes.
	Options []string
	// OptionsOf, if not nil, returns further settings of a node.
	OptionsOf func(id int) []string
	// Program is the nodes' first [Node.Program].
	Program string
	// StopsCleanly replaces the kills at the end of the test with shutdowns, which must succeed. The first node stops
	// last, and must be the only voter.
	StopsCleanly bool

	nodes    map[int]*Node
	first    *Node    // The node that others join.
	reserved []string // The addresses of the nodes that bootstrap the cluster together, from ID 1.
}

// NewCluster returns a cluster without nodes. The options apply to all that are added.
func NewCluster(t T, options ...string) *Cluster {
	c := &Cluster{CLI: NewCLI(t), Options: options, nodes: map[int]*Node{}}
	c.brokers = func() []string {
		return Seeds(slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.isRunning() }))
	}
	return c
}

// StartCluster starts nodes with the same settings. See [Cluster.Start].
func StartCluster(t *testing.T, size int, options ...string) []*Node {
	t.Helper()
	return Cluster{Size: size, Options: options}.Start(t)
}

// Start is short for [NewCluster] with the fields of a literal and [Cluster.Grow], for a test that needs only the nodes.
func (c Cluster) Start(t *testing.T) []*Node {
	t.Helper()
	started := NewCluster(t, c.Options...)
	started.OptionsOf, started.Program, started.StopsCleanly = c.OptionsOf, c.Program, c.StopsCleanly
	started.Grow(c.Size)
	return started.Nodes()
}

// Bootstrap makes the nodes 1 to size bootstrap the cluster together, and later ones join them. Call it before Add.
func (c *Cluster) Bootstrap(size int) {
	for range size {
		c.reserved = append(c.reserved, FreeAddr(c.t))
	}
	c.Options = append([]string{"cluster.join=" + strings.Join(c.reserved, ","), fmt.Sprint("cluster.bootstrap.expect=", size)}, c.Options...)
}

// Add adds a node without starting it. Its options take precedence over the cluster's.
func (c *Cluster) Add(id int, options ...string) *Node {
	c.t.Helper()
	return c.add(id, slices.Concat(options, []string{fmt.Sprint("node.id=", id)}))
}

// AddFromProperties is Add for a node with its own server.properties. See [Node.SetProperties].
func (c *Cluster) AddFromProperties(id int, properties string) *Node {
	c.t.Helper()
	n := c.Add(id)
	n.SetProperties(properties)
	return n
}

func (c *Cluster) add(id int, options []string) *Node {
	c.t.Helper()
	if c.nodes[id] != nil {
		c.t.Fatalf("the cluster already has a node %d", id)
	}
	if c.OptionsOf != nil {
		options = slices.Concat(c.OptionsOf(id), options)
	}
	n := New(c.t, slices.Concat(c.Options, options)...)
	n.Program, c.nodes[id] = c.Program, n
	if id >= 1 && id <= len(c.reserved) {
		n.Addr = c.reserved[id-1]
	}
	if c.first == nil {
		c.first = n
	}
	c.t.Cleanup(func() {
		if len(c.nodes) > 1 && !c.StopsCleanly {
			n.killAfterTest()
		}
	})
	return n
}

// Join adds a node and starts it. It joins the node that was added first, unless an option sets cluster.join.
func (c *Cluster) Join(id int, options ...string) *Node {
	c.t.Helper()
	return c.join(c.Add(id, options...))
}

// Grow starts nodes one by one until there are that many. They get the next IDs from the cluster, as a user's nodes do.
// They serve clients afterwards, but may not be voters yet.
func (c *Cluster) Grow(size int) {
	c.t.Helper()
	for len(c.nodes) < size {
		c.join(c.add(len(c.nodes)+1, nil))
	}
}

func (c *Cluster) join(n *Node) *Node {
	c.t.Helper()
	if n != c.first && !(Serve{Options: n.options}).sets("cluster.join") {
		n.options = append(n.options, "cluster.join="+c.first.Addr)
	}
	n.Again()
	return n
}

// Launch starts those of the nodes that are down together, and waits until they are ready.
func (c *Cluster) Launch(ids ...int) {
	c.t.Helper()
	StartAll(slices.DeleteFunc(c.Nodes(ids...), (*Node).isRunning)...)
}

// Stop shuts nodes down, one after the other.
func (c *Cluster) Stop(ids ...int) {
	c.t.Helper()
	for _, n := range c.Nodes(ids...) {
		n.Stop()
	}
}

// Kill kills nodes, one after the other.
func (c *Cluster) Kill(ids ...int) {
	c.t.Helper()
	for _, n := range c.Nodes(ids...) {
		n.Kill()
	}
}

// Restart stops those of the nodes that are running, and then starts them together.
func (c *Cluster) Restart(ids ...int) {
	c.t.Helper()
	c.Stop(ids...)
	c.Launch(ids...)
}

// IDs returns the IDs of all nodes in ascending order.
func (c *Cluster) IDs() []int { return slices.Sorted(maps.Keys(c.nodes)) }

// Node returns a node, or fails the test.
func (c *Cluster) Node(id int) *Node {
	c.t.Helper()
	if c.nodes[id] == nil {
		c.t.Fatalf("the cluster has no node %d, only %v", id, c.IDs())
	}
	return c.nodes[id]
}

// Nodes returns the given nodes, or all in the order of their IDs.
func (c *Cluster) Nodes(ids ...int) (nodes []*Node) {
	c.t.Helper()
	if len(ids) == 0 {
		ids = c.IDs()
	}
	for _, id := range ids {
		nodes = append(nodes, c.Node(id))
	}
	return nodes
}

// Seeds returns the first listeners of all nodes.
func (c *Cluster) Seeds() []string { return Seeds(c.Nodes()) }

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
