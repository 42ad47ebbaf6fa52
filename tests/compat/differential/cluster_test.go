//go:build integration

package differential

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// servers are the nodes of a cluster, by their ids, which begin with 1.
type servers struct {
	*server // The cluster's first server.
	nodes   []*server
}

func newServers(t *testing.T, s *script, useKafka bool) *servers {
	c := &servers{}
	var voters []string
	for i := range s.nodes {
		n := newServer(t, s, useKafka)
		c.nodes = append(c.nodes, n)
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, n.controllerPort))
	}
	c.server = c.nodes[0]
	for i, n := range c.nodes {
		n.properties += fmt.Sprintf("node.id=%d\n", i+1)
		switch {
		case useKafka:
			n.properties += "controller.quorum.voters=" + strings.Join(voters, ",") + "\n"
		case i > 0:
			n.properties += fmt.Sprintf("controller.quorum.voters=\ncluster.join=127.0.0.1:%d\n", c.controllerPort)
		}
	}
	return c
}

// begin starts all nodes. Those of Kafka start concurrently, because none becomes ready without the others.
func (c *servers) begin() {
	c.t.Helper()
	errs := make([]error, len(c.nodes))
	var all sync.WaitGroup
	for i, n := range c.nodes {
		if n.kafka {
			all.Go(func() { errs[i] = n.start() })
		} else {
			errs[i] = n.start()
		}
	}
	all.Wait()
	c.t.Cleanup(func() {
		for _, n := range c.nodes {
			if n.running != nil {
				_ = n.running.Kill() // In a clean shutdown, the last node would wait for the others.
			}
		}
	})
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *servers) node(id int) broker { return c.nodes[id-1] }

func (c *servers) up() (ids []int) {
	for i, n := range c.nodes {
		if n.running != nil {
			ids = append(ids, i+1)
		}
	}
	return slices.Clip(ids)
}

func (c *servers) stop(id int) error {
	n := c.nodes[id-1]
	err := n.running.Stop()
	n.running = nil
	return err
}

func (c *servers) start(id int) error { return c.nodes[id-1].start() }

// names returns a normalizer that knows the ports of all nodes.
func (c *servers) names() *normalizer {
	n := newNormalizer(c.dir, c.port, c.controllerPort)
	n.cluster = true
	for i, s := range c.nodes {
		n.ports[s.port] = fmt.Sprintf("<port %d>", i+1)
		n.ports[s.controllerPort] = fmt.Sprintf("<controller port %d>", i+1)
	}
	return n
}
