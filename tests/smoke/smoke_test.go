// Package smoke is the part of the black-box tests that needs only Go.
package smoke

import (
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// TestFailoverKeepsAckedRecords kills a partition leader of a three-node cluster while franz-go produces and consumes. Every
// acknowledged record has to arrive once and in order.
func TestFailoverKeepsAckedRecords(t *testing.T) {
	nodes := node.StartCluster(t, 3, "min.insync.replicas=2")
	l := ledger.Open(t, 3, nodes[0].Addr, nodes[1].Addr, nodes[2].Addr)
	l.AwaitVoters(3)
	l.AwaitInSync("at first")
	l.GoesOn("at first")

	leader := nodes[l.Leader(0)-1]
	leader.Kill()
	l.GoesOn("after the leader was killed")
	leader.Again()
	l.AwaitInSync("after the restart")
	l.Close()
}
