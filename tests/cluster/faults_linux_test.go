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

// fault is a way to harm one node, and to have it back.
type fault struct {
	name string
	// three and five are how often it comes in a cluster of so many nodes, every day.
	three, five int
	whom        func(c *cluster) int
	harm        func(c *cluster, id int)
	mend        func(c *cluster, id int) // Nil is to start it again.
	// isSlow: it is known by what does not come any more, which takes a session.
	isSlow bool
	// stops is a fault with which nobody can write until it is mended.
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
		{name: "a leader is killed again and again", three: 3, five: 4, whom: leader, harm: again},
		{name: "the controller is killed again and again", three: 2, five: 3, whom: controller, harm: again},
		{name: "a follower is killed again and again", three: 2, five: 3, whom: follower, harm: again},
		{name: "a leader is restarted", three: 2, five: 2, whom: leader, harm: stop},
		{name: "the controller is restarted", three: 2, five: 2, whom: controller, harm: stop},
		{name: "a leader comes back elsewhere", three: 1, five: 1, whom: leader, harm: kill, mend: (*cluster).move},
		{name: "the controller and its address are gone", three: 1, five: 1, whom: controller, harm: (*cluster).leave},
		{name: "all are killed and come back elsewhere", three: 1, whom: leader, harm: (*cluster).allLeave, stops: true},
		{name: "the disk of a leader is full", three: 1, whom: leader, harm: (*cluster).fillDiskOfLeader, mend: (*cluster).emptyDisk},
		// Harm has seen clients make progress; a failure between harm and mend would leave the disk frozen.
		{name: "the disk of the controller hangs", three: 1, whom: controller, harm: (*cluster).freezeDisk, mend: (*cluster).thawDisk, stops: true},
		{name: "a leader is killed after DeleteRecords", three: 1, whom: (*cluster).trimmedLeader, harm: (*cluster).killAfterTrim, mend: (*cluster).startAndCatchUp},

		{name: "a leader stands still", three: 1, five: 2, whom: leader, harm: (*cluster).pause, mend: (*cluster).goOn, isSlow: true},
		{name: "the controller stands still", three: 1, five: 2, whom: controller, harm: (*cluster).pause, mend: (*cluster).goOn, isSlow: true},
		{name: "a leader is not heard", five: 1, whom: leader, harm: says.lose, mend: says.pass, isSlow: true},
		{name: "the controller is not heard", three: 1, five: 1, whom: controller, harm: says.lose, mend: says.pass, isSlow: true},
		{name: "a leader hears nobody", three: 1, five: 1, whom: leader, harm: hears.lose, mend: hears.pass, isSlow: true},
		{name: "the controller hears nobody", five: 1, whom: controller, harm: hears.lose, mend: hears.pass, isSlow: true},
		{name: "a leader is cut off", five: 1, whom: leader, harm: talks.lose, mend: talks.pass, isSlow: true},
		{name: "the controller is cut off", three: 1, five: 1, whom: controller, harm: talks.lose, mend: talks.pass, isSlow: true},
	}...)
}

func (c *cluster) leader() int { return int(c.ledger.Leader(0)) }

func (c *cluster) controller() int { return int(c.ledger.Quorum().LeaderID) }

// follower is a node that is neither of them, where there is one.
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

// killAgain kills a node each time when it has just started, and is behind.
func (c *cluster) killAgain(id int) {
	for range 2 {
		c.kill(id)
		c.start(id)
	}
	c.kill(id)
}

// move gives a node that is down another address. Only DNS knows it.
func (c *cluster) move(id int) {
	c.net.move(id)
	c.names.set(host(id), c.net.address(id))
}

// leave is move at once: nobody is left at the old address who could refuse.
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

// goOn has a node go on as if nothing had been.
func (c *cluster) goOn(id int) { c.net.ok(syscall.Kill(c.nodes[id].PID(), syscall.SIGCONT)) }

// silence is what the network loses: what a node says to others, clients among them, or what other nodes say to it.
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

// filler is a file that takes all that is left of a node's disk.
func (c *cluster) filler(id int) string {
	return filepath.Join(filepath.Dir(c.nodes[id].Data), "filler")
}

// fillDisk returns when the node says that its disk is full.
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
			c.t.Fatalf("node %d does not say that its disk is full: %v\n%s", id, err, out)
		}
	}
}

func (c *cluster) emptyDisk(id int) { c.net.ok(os.Remove(c.filler(id))) }
