//go:build integration

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/node"
)

// fault describes how to break one node and how to repair it.
type fault struct {
	name string
	// three and five are how often the fault occurs in a regular run with that many nodes.
	three, five int
	whom        func(c *cluster) int
	harm        func(c *cluster, id int)
	mend        func(c *cluster, id int) // If nil, the node is just restarted.
	// isSlow marks a fault that is detected only by a session timeout.
	isSlow bool
	// blocksWrites marks a fault during which no client can produce.
	stops bool
}

func faults() []fault {
	leader, controller, follower := (*cluster).leader, (*cluster).controller, (*cluster).follower
	kill, stop, again := (*cluster).kill, (*cluster).stop, (*cluster).killAgain
	says, hears, talks := silence{says: true}, silence{hears: true}, silence{true, true}
	return append(dataLossFaults(), []fault{
		{name: "a leader is killed", three: 4, five: 6, whom: leader, harm: kill},
		{name: "the controller is killed", three: 4, five: 6, whom: controller, harm: kill},
		{name: "a follower is killed", three: 2, five: 4, whom: follower, harm: kill},
		{name: "a leader is killed repeatedly", three: 3, five: 4, whom: leader, harm: again},
		{name: "the controller is killed repeatedly", three: 2, five: 3, whom: controller, harm: again},
		{name: "a follower is killed repeatedly", three: 2, five: 3, whom: follower, harm: again},
		{name: "a leader is restarted", three: 2, five: 2, whom: leader, harm: stop},
		{name: "the controller is restarted", three: 2, five: 2, whom: controller, harm: stop},
		{name: "a leader returns with a new address", three: 1, five: 1, whom: leader, harm: kill, mend: (*cluster).move},
		{name: "the controller and its address are gone", three: 1, five: 1, whom: controller, harm: (*cluster).leave},
		{name: "all are killed and return with new addresses", three: 1, whom: leader, harm: (*cluster).allLeave, stops: true},
		{name: "the disk of a leader is full", three: 1, whom: leader, harm: (*cluster).fillDiskOfLeader, mend: (*cluster).emptyDisk},
		// freezeDisk itself checks that clients make progress. A failure between inject and repair would leave the disk
		// frozen.
		{name: "the disk of the controller hangs", three: 1, whom: controller, harm: (*cluster).freezeDisk, mend: (*cluster).thawDisk, stops: true},
		{name: "a leader is killed after DeleteRecords", three: 1, whom: (*cluster).trimmedLeader, harm: (*cluster).killAfterTrim, mend: (*cluster).startAndCatchUp},

		{name: "a leader is paused", three: 1, five: 2, whom: leader, harm: (*cluster).pause, mend: (*cluster).goOn, isSlow: true},
		{name: "the controller is paused", three: 1, five: 2, whom: controller, harm: (*cluster).pause, mend: (*cluster).goOn, isSlow: true},
		{name: "a leader cannot send", five: 1, whom: leader, harm: says.lose, mend: says.pass, isSlow: true},
		{name: "the controller cannot send", three: 1, five: 1, whom: controller, harm: says.lose, mend: says.pass, isSlow: true},
		{name: "a leader cannot receive", three: 1, five: 1, whom: leader, harm: hears.lose, mend: hears.pass, isSlow: true},
		{name: "the controller cannot receive", five: 1, whom: controller, harm: hears.lose, mend: hears.pass, isSlow: true},
		{name: "a leader is isolated", five: 1, whom: leader, harm: talks.lose, mend: talks.pass, isSlow: true},
		{name: "the controller is isolated", three: 1, five: 1, whom: controller, harm: talks.lose, mend: talks.pass, isSlow: true},
	}...)
}

func (c *cluster) leader() int { return int(c.ledger.Leader(0)) }

func (c *cluster) controller() int { return int(c.ledger.Quorum().LeaderID) }

// follower returns a node that is neither the leader nor the controller, if there is one.
func (c *cluster) follower() int {
	leader, controller := c.leader(), c.controller()
	for id := range c.nodes {
		if id != leader && id != controller {
			return id
		}
	}
	return leader
}

func (c *cluster) kill(id int) {
	c.nodes[id].Kill()
	c.down = append(c.down, id)
	c.faults++
}

func (c *cluster) stop(id int) {
	c.nodes[id].Stop()
	c.down = append(c.down, id)
	c.faults++
}

// killRepeatedly kills a node several times, each time right after it has started and is still catching up.
func (c *cluster) killAgain(id int) {
	for range 2 {
		c.kill(id)
		c.start(id)
	}
	c.kill(id)
}

// changeAddress gives a stopped node a new address, which only DNS knows.
func (c *cluster) move(id int) {
	c.net.move(id)
	c.names.set(host(id), c.net.address(id))
}

// killAndMove kills a node and removes its address at once, so that connections time out instead of being refused.
func (c *cluster) leave(id int) {
	c.kill(id)
	c.move(id)
}

func (c *cluster) allLeave(int) {
	for id := range c.nodes {
		c.leave(id)
	}
}

func (c *cluster) pause(id int) {
	c.net.ok(syscall.Kill(c.nodes[id].PID(), syscall.SIGSTOP))
	c.faults++
}

// resume continues a paused node.
func (c *cluster) goOn(id int) { c.net.ok(syscall.Kill(c.nodes[id].PID(), syscall.SIGCONT)) }

// packetLoss selects which packets the network drops: those from a node to other nodes and clients, or those from
// other nodes to it.
type silence struct{ says, hears bool }

func (s silence) ways(c *cluster, id int) (all []way) {
	for other := range c.nodes {
		if s.says && other != id {
			all = append(all, way{id, other})
		}
		if s.hears && other != id {
			all = append(all, way{other, id})
		}
	}
	if s.says {
		all = append(all, way{id, here})
	}
	return all
}

func (s silence) lose(c *cluster, id int) {
	c.faults++
	for _, w := range s.ways(c, id) {
		c.net.lose(w)
	}
}

func (s silence) pass(c *cluster, id int) {
	for _, w := range s.ways(c, id) {
		c.net.pass(w)
	}
}

// fillerPath returns the path of the file that takes up the free space of a node's disk.
func (c *cluster) filler(id int) string {
	return filepath.Join(filepath.Dir(c.nodes[id].Data), "filler")
}

// fillDisk returns when the node reports that its disk is full.
func (c *cluster) fillDisk(id int) {
	c.faults++
	f, err := os.Create(c.filler(id))
	c.net.ok(err)
	defer f.Close()
	for size, block := int64(0), int64(64<<20); block > 0; {
		if err := unix.Fallocate(int(f.Fd()), 0, size, block); err != nil {
			block /= 2
			continue
		}
		size += block
	}
	for end := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		out, err := exec.Command(node.Binary(c.t), "node", "status", "--brokers", fmt.Sprintf("%v:%d", c.net.address(id), clientsPort)).CombinedOutput()
		if strings.Contains(string(out), "full: rejecting writes") {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("node %d does not report that its disk is full: %v\n%s", id, err, out)
		}
	}
}

func (c *cluster) emptyDisk(id int) { c.net.ok(os.Remove(c.filler(id))) }
