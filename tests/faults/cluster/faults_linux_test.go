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

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// fault describes how to break one node and how to repair it.
type fault struct {
	name string
	// three and five are how often the fault occurs in a regular run with that many nodes.
	three, five int
	target      func(c *cluster) int
	inject      func(c *cluster, id int)
	repair      func(c *cluster, id int) // If nil, the node is just restarted.
	// isSlow marks a fault that is detected only by a session timeout.
	isSlow bool
	// blocksWrites marks a fault during which no client can produce.
	blocksWrites bool
}

func faults() []fault {
	leader, controller, follower := (*cluster).leader, (*cluster).controller, (*cluster).follower
	kill, stop, again := (*cluster).kill, (*cluster).stop, (*cluster).killRepeatedly
	outbound, inbound, both := packetLoss{outbound: true}, packetLoss{inbound: true}, packetLoss{true, true}
	return append(dataLossFaults(), []fault{
		{name: "a leader is killed", three: 4, five: 6, target: leader, inject: kill},
		{name: "the controller is killed", three: 4, five: 6, target: controller, inject: kill},
		{name: "a follower is killed", three: 2, five: 4, target: follower, inject: kill},
		{name: "a leader is killed repeatedly", three: 3, five: 4, target: leader, inject: again},
		{name: "the controller is killed repeatedly", three: 2, five: 3, target: controller, inject: again},
		{name: "a follower is killed repeatedly", three: 2, five: 3, target: follower, inject: again},
		{name: "a leader is restarted", three: 2, five: 2, target: leader, inject: stop},
		{name: "the controller is restarted", three: 2, five: 2, target: controller, inject: stop},
		{name: "a leader returns with a new address", three: 1, five: 1, target: leader, inject: kill, repair: (*cluster).changeAddress},
		{name: "the controller and its address are gone", three: 1, five: 1, target: controller, inject: (*cluster).killAndMove},
		{name: "all are killed and return with new addresses", three: 1, target: leader, inject: (*cluster).killAndMoveAll, blocksWrites: true},
		{name: "the disk of a leader is full", three: 1, target: leader, inject: (*cluster).fillDiskOfLeader, repair: (*cluster).emptyDisk},
		// freezeDisk itself checks that clients make progress. A failure between inject and repair would leave the disk
		// frozen.
		{name: "the disk of the controller hangs", three: 1, target: controller, inject: (*cluster).freezeDisk, repair: (*cluster).thawDisk, blocksWrites: true},
		{name: "a leader is killed after DeleteRecords", three: 1, target: (*cluster).trimmedLeader, inject: (*cluster).killAfterTrim, repair: (*cluster).startAndCatchUp},

		{name: "a leader is paused", three: 1, five: 2, target: leader, inject: (*cluster).pause, repair: (*cluster).resume, isSlow: true},
		{name: "the controller is paused", three: 1, five: 2, target: controller, inject: (*cluster).pause, repair: (*cluster).resume, isSlow: true},
		{name: "a leader cannot send", five: 1, target: leader, inject: outbound.drop, repair: outbound.restore, isSlow: true},
		{name: "the controller cannot send", three: 1, five: 1, target: controller, inject: outbound.drop, repair: outbound.restore, isSlow: true},
		{name: "a leader cannot receive", three: 1, five: 1, target: leader, inject: inbound.drop, repair: inbound.restore, isSlow: true},
		{name: "the controller cannot receive", five: 1, target: controller, inject: inbound.drop, repair: inbound.restore, isSlow: true},
		{name: "a leader is isolated", five: 1, target: leader, inject: both.drop, repair: both.restore, isSlow: true},
		{name: "the controller is isolated", three: 1, five: 1, target: controller, inject: both.drop, repair: both.restore, isSlow: true},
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
func (c *cluster) killRepeatedly(id int) {
	for range 2 {
		c.kill(id)
		c.start(id)
	}
	c.kill(id)
}

// changeAddress gives a stopped node a new address, which only DNS knows.
func (c *cluster) changeAddress(id int) {
	c.net.move(id)
	c.dns.set(host(id), c.net.address(id))
}

// killAndMove kills a node and removes its address at once, so that connections time out instead of being refused.
func (c *cluster) killAndMove(id int) {
	c.kill(id)
	c.changeAddress(id)
}

func (c *cluster) killAndMoveAll(int) {
	for id := range c.nodes {
		c.killAndMove(id)
	}
}

func (c *cluster) pause(id int) {
	c.net.must(syscall.Kill(c.nodes[id].PID(), syscall.SIGSTOP))
	c.faults++
}

// resume continues a paused node.
func (c *cluster) resume(id int) { c.net.must(syscall.Kill(c.nodes[id].PID(), syscall.SIGCONT)) }

// packetLoss selects which packets the network drops: those from a node to other nodes and clients, or those from
// other nodes to it.
type packetLoss struct{ outbound, inbound bool }

func (s packetLoss) links(c *cluster, id int) (all []link) {
	for other := range c.nodes {
		if s.outbound && other != id {
			all = append(all, link{id, other})
		}
		if s.inbound && other != id {
			all = append(all, link{other, id})
		}
	}
	if s.outbound {
		all = append(all, link{id, testHost})
	}
	return all
}

func (s packetLoss) drop(c *cluster, id int) {
	c.faults++
	for _, w := range s.links(c, id) {
		c.net.drop(w)
	}
}

func (s packetLoss) restore(c *cluster, id int) {
	for _, w := range s.links(c, id) {
		c.net.restore(w)
	}
}

// fillerPath returns the path of the file that takes up the free space of a node's disk.
func (c *cluster) fillerPath(id int) string {
	return filepath.Join(filepath.Dir(c.nodes[id].Data), "filler")
}

// fillDisk returns when the node reports that its disk is full.
func (c *cluster) fillDisk(id int) {
	c.faults++
	f, err := os.Create(c.fillerPath(id))
	c.net.must(err)
	defer f.Close()
	for size, block := int64(0), int64(64<<20); block > 0; {
		if err := unix.Fallocate(int(f.Fd()), 0, size, block); err != nil {
			block /= 2
			continue
		}
		size += block
	}
	for end := time.Now().Add(waitTimeout); ; time.Sleep(50 * time.Millisecond) {
		out, err := exec.Command(node.Binary(c.t), "node", "status", "--brokers", fmt.Sprintf("%v:%d", c.net.address(id), clientsPort)).CombinedOutput()
		if strings.Contains(string(out), "full: rejecting writes") {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("node %d does not report that its disk is full: %v\n%s", id, err, out)
		}
	}
}

func (c *cluster) emptyDisk(id int) { c.net.must(os.Remove(c.fillerPath(id))) }
