//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// fault describes how to break one node and how to repair it.
type fault struct {
	name string
	// three and five are how often the fault occurs with that many nodes, if BARNABAS_ROUNDS allows it. Otherwise it occurs once at most.
	three, five int
	target      func(c *injector) int
	inject      func(c *injector, id int)
	repair      func(c *injector, id int) // If nil, the node is just restarted.
	// isSlow marks a fault that is detected only by a session timeout.
	isSlow bool
	// blocksWrites marks a fault during which no client can produce.
	blocksWrites bool
}

func faults() []fault {
	leader, controller, follower := (*injector).leader, (*injector).controller, (*injector).follower
	kill, stop, again := (*injector).kill, (*injector).stop, (*injector).killRepeatedly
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
		{name: "a leader returns with a new address", three: 1, five: 1, target: leader, inject: kill, repair: (*injector).changeAddress},
		{name: "the controller and its address are gone", three: 1, five: 1, target: controller, inject: (*injector).killAndMove},
		{name: "all are killed and return with new addresses", three: 1, target: leader, inject: (*injector).killAndMoveAll, blocksWrites: true},
		{name: "the disk of a leader is full", three: 1, target: leader, inject: (*injector).fillDiskOfLeader, repair: (*injector).emptyDisk},
		// freezeDisk itself checks that clients make progress. A failure between inject and repair would leave the disk
		// frozen.
		{name: "the disk of the controller hangs", three: 1, target: controller, inject: (*injector).freezeDisk, repair: (*injector).thawDisk, blocksWrites: true},
		{name: "a leader is killed after DeleteRecords", three: 1, target: (*injector).trimmedLeader, inject: (*injector).killAfterTrim, repair: (*injector).startAndCatchUp},

		{name: "a leader is paused", three: 1, five: 2, target: leader, inject: (*injector).pause, repair: (*injector).resume, isSlow: true},
		{name: "the controller is paused", three: 1, five: 2, target: controller, inject: (*injector).pause, repair: (*injector).resume, isSlow: true},
		{name: "a leader cannot send", five: 1, target: leader, inject: outbound.drop, repair: outbound.restore, isSlow: true},
		{name: "the controller cannot send", three: 1, five: 1, target: controller, inject: outbound.drop, repair: outbound.restore, isSlow: true},
		{name: "a leader cannot receive", three: 1, five: 1, target: leader, inject: inbound.drop, repair: inbound.restore, isSlow: true},
		{name: "the controller cannot receive", five: 1, target: controller, inject: inbound.drop, repair: inbound.restore, isSlow: true},
		{name: "a leader is isolated", five: 1, target: leader, inject: both.drop, repair: both.restore, isSlow: true},
		{name: "the controller is isolated", three: 1, five: 1, target: controller, inject: both.drop, repair: both.restore, isSlow: true},
	}...)
}

func (c *injector) leader() int { return int(c.ledger.Leader(0)) }

func (c *injector) controller() int { return int(c.ledger.Quorum().LeaderID) }

// follower returns a node that is neither the leader nor the controller, if there is one.
func (c *injector) follower() int {
	leader, controller := c.leader(), c.controller()
	for _, id := range c.shuffledIDs() {
		if id != leader && id != controller {
			return id
		}
	}
	return leader
}

func (c *injector) kill(id int) {
	c.Kill(id)
	c.faults++
}

func (c *injector) stop(id int) {
	c.Stop(id)
	c.faults++
}

// killRepeatedly kills a node several times, each time right after it has started and is still catching up.
func (c *injector) killRepeatedly(id int) {
	for range 2 {
		c.kill(id)
		c.Launch(id)
		c.ledger.ExpectFault()
	}
	c.kill(id)
}

// changeAddress gives a stopped node a new address, which only DNS knows.
func (c *injector) changeAddress(id int) {
	c.net.Move(id)
	c.dns.set(host(id), c.net.Address(id))
}

// killAndMove kills a node and removes its address at once, so that connections time out instead of being refused.
func (c *injector) killAndMove(id int) {
	c.kill(id)
	c.changeAddress(id)
}

func (c *injector) killAndMoveAll(int) {
	for _, id := range c.shuffledIDs() {
		c.killAndMove(id)
	}
}

func (c *injector) pause(id int) {
	c.must(syscall.Kill(c.Node(id).PID(), syscall.SIGSTOP))
	c.faults++
}

// resume continues a paused node.
func (c *injector) resume(id int) { c.must(syscall.Kill(c.Node(id).PID(), syscall.SIGCONT)) }

// packetLoss selects which packets the network drops: those from a node to other nodes and clients, or those from
// other nodes to it.
type packetLoss struct{ outbound, inbound bool }

func (s packetLoss) links(c *injector, id int) (all []node.Link) {
	for _, other := range c.IDs() {
		if s.outbound && other != id {
			all = append(all, node.Link{From: id, To: other})
		}
		if s.inbound && other != id {
			all = append(all, node.Link{From: other, To: id})
		}
	}
	if s.outbound {
		all = append(all, node.Link{From: id, To: node.TestHost})
	}
	return all
}

func (s packetLoss) drop(c *injector, id int) {
	c.faults++
	for _, w := range s.links(c, id) {
		c.net.Drop(w)
	}
}

func (s packetLoss) restore(c *injector, id int) {
	for _, w := range s.links(c, id) {
		c.net.Restore(w)
	}
}

// fillerPath returns the path of the file that takes up the free space of a node's disk.
func (c *injector) fillerPath(id int) string {
	return filepath.Join(c.disks[id].Dir, "filler")
}

// fillDisk returns when the node reports that its disk is full.
func (c *injector) fillDisk(id int) {
	c.faults++
	f, err := os.Create(c.fillerPath(id))
	c.must(err)
	defer f.Close()
	for size, block := int64(0), int64(64<<20); block > 0; {
		if err := unix.Fallocate(int(f.Fd()), 0, size, block); err != nil {
			block /= 2
			continue
		}
		size += block
	}
	c.awaitCommand(id, "node status", "full: rejecting writes")
}

func (c *injector) emptyDisk(id int) { c.must(os.Remove(c.fillerPath(id))) }
