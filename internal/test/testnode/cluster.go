package testnode

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/kraft/votercheck"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
)

// timeout is only reached by a failing test, even on an overloaded machine.
const timeout = time.Minute

// Cluster is a cluster of brokers on sockets. The first has the id 1, the second the id 2, and so on.
type Cluster []*Node

// StartCluster returns when all nodes know each other and the metadata quorum is complete, so a test may stop any one of three nodes
// at once. optionsOf is called once for each node, with its index. Nodes join through the last listener of the first node.
func StartCluster(t testing.TB, nodes int, optionsOf func(index int) Options) Cluster {
	t.Helper()
	var c Cluster
	for index := range nodes {
		own := []string{fmt.Sprint("node.id=", index+1)}
		if index > 0 {
			bound := c[0].Bound()
			own = append(own, "cluster.join="+bound[len(bound)-1].Addr.String())
		}
		o := optionsOf(index)
		o.Settings = append(own, o.Settings...)
		c = append(c, Start(t, o))
	}
	eventually.Succeeds(t, timeout, "the cluster is complete", func() error { return errors.Join(c.checkBrokers(), c.checkVoters()) })
	return c
}

// checkBrokers checks that each node sees all nodes as unfenced.
func (c Cluster) checkBrokers() error {
	for _, n := range c {
		image := n.AppliedImage()
		for _, other := range c {
			if b := image.Broker(other.NodeID()); b == nil || b.Fenced {
				return fmt.Errorf("node %d does not see node %d as unfenced", n.NodeID(), other.NodeID())
			}
		}
	}
	return nil
}

// checkVoters asks the quorum's leader, because only that node knows how far the voters have caught up.
func (c Cluster) checkVoters() error {
	largestOdd := (len(c) - 1) | 1
	want := min(largestOdd, planner.MaxVoters)
	endOf := func(v quorum.Member) model.Offset { return v.End }
	for _, n := range c {
		if status := n.QuorumStatus(); status.Leader == n.NodeID() {
			return votercheck.Complete(status.Voters, want, status.HighWatermark, endOf)
		}
	}
	return errors.New("the metadata quorum has no leader")
}

// AwaitMetadata waits until all nodes have the metadata that any of them has now.
func (c Cluster) AwaitMetadata() {
	var end model.Offset
	for _, n := range c {
		end = max(end, n.Image().End())
	}
	for _, n := range c {
		eventually.True(n.t, timeout, "the metadata reaches every node", func() bool { return n.Image().End() >= end })
	}
}
