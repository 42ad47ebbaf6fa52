//go:build integration

package zones

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// Nine nodes under a checked load lose each rack in turn, grow to twelve and shrink again. The only commands that
// change anything are the drains.
func TestClusterRunsItself(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	c := newRegion(t)
	c.add("a", "a", "a", "b", "b", "b", "c", "c", "c") // The three seeds, which are the first voters, share a rack.
	c.Run("topic create ballast -p 36 -r 3")
	c.fill("ballast", 36, 200)
	l := ledger.Open(t, 3, c.Seeds()...)
	l.Copy()
	l.GoesOn("at the start")

	lose := func(rack string, meanwhile func()) {
		c.awaitSurvival("before the loss of rack " + rack)
		c.Run("cluster health --wait 2m --without " + rack)
		c.Kill(c.nodesIn(rack)...)
		l.GoesOn("without rack " + rack)
		meanwhile()
		c.Launch(c.nodesIn(rack)...)
	}
	lose("a", func() {
		if out, err := c.Try("cluster health --without b"); err == nil || !strings.Contains(out, "cannot be stopped now") {
			t.Errorf("while rack a is down, rack b may be stopped too: %v\n%s", err, out)
		}
	})
	lose("b", func() {})
	lose("c", func() { // This outage lasts until the replicas are rebuilt, so they have to be spread again afterwards.
		c.await("rack c's replicas are rebuilt", func(p placement) error { return p.avoids(7, 8, 9) })
	})
	c.awaitSurvival("after the outages")

	c.add("a", "b", "c")
	c.await("twelve nodes have their shares", func(p placement) error { return p.isEven(len(c.IDs())) })
	c.awaitSurvival("with twelve nodes")
	l.GoesOn("with twelve nodes")

	leaving := []int32{1, 4, 7}
	for _, id := range leaving {
		c.Run(fmt.Sprint("cluster drain ", id))
	}
	c.await("the drained nodes are empty", func(p placement) error { return p.avoids(leaving...) })
	c.Run("cluster health --without 1,4,7 --wait 2m")
	for _, id := range leaving {
		c.Stop(int(id))
	}
	l.GoesOn("with nine nodes again")
	c.await("nine nodes have their shares", func(p placement) error { return p.isEven(len(c.IDs()) - len(leaving)) })
	c.Run("cluster health --without b --wait 2m")
	c.Kill(c.nodesIn("b")...)
	l.GoesOn("without rack b again")
	l.Close()
	if got := strings.Count(c.Run("consume ballast --from-beginning -o :end"), "\n"); got != 36*200 {
		t.Errorf("ballast has %d records", got)
	}
}

// avoids checks that no replica is on one of the nodes.
func (p placement) avoids(nodes ...int32) error {
	for _, x := range p.partitions {
		if len(x.Replicas) != 3 || slices.ContainsFunc(x.Replicas, func(id int32) bool { return slices.Contains(nodes, id) }) {
			return fmt.Errorf("%s-%d is on %v", x.Topic, x.Partition, x.Replicas)
		}
	}
	return nil
}

// isSpread checks that every partition has one in-sync replica in each rack.
func (p placement) isSpread() error {
	for _, x := range p.partitions {
		racks := map[string]bool{}
		for _, id := range x.ISR {
			racks[p.racks[id-1]] = true
		}
		if len(racks) != 3 || len(x.Replicas) != 3 {
			return fmt.Errorf("%s-%d is on %v, with the ISR %v", x.Topic, x.Partition, x.Replicas, x.ISR)
		}
	}
	return nil
}

// isEven checks that the given number of nodes share the replicas and leaders of all topics, and those of the largest.
// A node may be off by 10%, rounded up.
func (p placement) isEven(nodes int) error {
	counts := map[string]map[int32]int{"replicas": {}, "leaders": {}, "replicas of ballast": {}, "leaders of ballast": {}}
	totals := map[string]int{}
	count := func(what, topic string, id int32) {
		for _, key := range []string{what, what + " of " + topic} {
			if counts[key] != nil {
				counts[key][id]++
				totals[key]++
			}
		}
	}
	for _, x := range p.partitions {
		count("leaders", x.Topic, x.Leader)
		for _, id := range x.Replicas {
			count("replicas", x.Topic, id)
		}
	}
	for what, of := range counts {
		share := float64(totals[what]) / float64(nodes)
		for _, n := range of {
			if len(of) != nodes || float64(n) <= 0.9*share-1 || float64(n) >= 1.1*share+1 {
				return fmt.Errorf("the %s are uneven: %v", what, of)
			}
		}
	}
	return p.isSpread()
}
