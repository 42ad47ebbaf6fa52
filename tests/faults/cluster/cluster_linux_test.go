//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == librdkafka {
		runLibrdkafkaClient(os.Args[2:])
		return
	}
	if len(os.Args) == 4 && os.Args[1] == onDefaults {
		runOnDefaults(os.Args[2], os.Args[3])
	}
	node.Main(m)
}

// librdkafka is the argument that makes this binary run as a client instead of a test.
const librdkafka = "librdkafka"

func TestFaultsOnThreeNodes(t *testing.T) { runFaults(t, 3, func(f fault) int { return f.three }) }
func TestFaultsOnFiveNodes(t *testing.T)  { runFaults(t, 5, func(f fault) int { return f.five }) }

// runFaults injects each fault as many times as count says, or random faults for the duration in $BARNABAS_SOAK. At
// most half of the nodes are affected at once, so that the others hold every acknowledged record.
func runFaults(t *testing.T, nodes int, count func(fault) int) {
	if !inOwnNetwork(t) {
		return
	}
	c := start(t, nodes, "cluster.discover=srv:"+strings.TrimSuffix(service, "."), fmt.Sprintf("cluster.bootstrap.expect=%d", nodes))
	defer c.killRemaining()
	c.ledger.Chain(nodes / 2 % 2) // The three-node and five-node tests chain different halves of the topics.
	seed := seeds.One(t)
	r := rand.New(rand.NewPCG(seed, 0))
	together := nodes / 2
	if s := os.Getenv("BARNABAS_SOAK"); s != "" {
		long, err := time.ParseDuration(s)
		c.net.must(err)
		all := slices.DeleteFunc(faults(), func(f fault) bool { return count(f) == 0 })
		for began := time.Now(); time.Since(began) < long; {
			var some []fault
			for range together {
				some = append(some, all[r.IntN(len(all))])
			}
			c.injectFaults(some...)
		}
	} else {
		for _, some := range scheduleFaults(r, together, count) {
			c.injectFaults(some...)
		}
	}
	c.ledger.Close()
	t.Logf("%d faults", c.faults)
}

// inOwnNetwork reruns a test in its own network namespace, in parallel with others, and returns true only in that
// process.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	t.Parallel() // The tests spend most of their time waiting for timeouts.
	// Jars cannot be downloaded from inside the namespace.
	if _, err := kafka.Jars(kafka.Clients); errors.Is(err, kafka.ErrMissing) {
		node.Missing(t, err.Error())
	} else if err != nil {
		t.Fatal(err)
	}
	return node.OwnNetwork(t)
}

// scheduleFaults returns all faults in random order, in groups of up to together. Slow faults are grouped with each
// other, so that their timeouts overlap.
func scheduleFaults(r *rand.Rand, together int, count func(fault) int) (all [][]fault) {
	var slow, quick []fault
	for _, f := range faults() {
		for range count(f) {
			if f.isSlow {
				slow = append(slow, f)
			} else {
				quick = append(quick, f)
			}
		}
	}
	for _, list := range [][]fault{slow, quick} {
		r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		all = slices.AppendSeq(all, slices.Chunk(list, together))
	}
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// injectFaults injects faults at the same time, each on a different node, and then repairs them.
func (c *cluster) injectFaults(all ...fault) {
	c.t.Helper()
	victims, what, blocksWrites := map[int]fault{}, "", false
	took, began := "", time.Now()
	step := func(name string) {
		took += fmt.Sprintf(", %s %d ms", name, time.Since(began).Milliseconds())
		began = time.Now()
	}
	c.ledger.AwaitInSync("before the next fault")
	c.ledger.AwaitVoters(len(c.nodes))
	step("in sync")
	for _, f := range all {
		id := f.target(c)
		for other := range c.nodes {
			if _, has := victims[id]; has {
				id = other
			}
		}
		victims[id] = f
		what += fmt.Sprintf(" node %d: %s;", id, f.name)
		blocksWrites = blocksWrites || f.blocksWrites
	}
	for id, f := range victims {
		f.inject(c, id)
	}
	step("injected")
	if !blocksWrites {
		c.ledger.GoesOn("while" + what)
		step("progress during")
	}
	for id, f := range victims {
		if f.repair != nil {
			f.repair(c, id)
		}
	}
	c.start(c.down...)
	step("repaired")
	c.ledger.GoesOn("after" + what)
	step("progress after")
	c.t.Logf("%s%s%s", time.Now().Format(time.TimeOnly), what, took[1:])
}

// cluster holds nodes by ID, starting at 1. Each runs on the machine with that number.
type cluster struct {
	t      *testing.T
	net    *network
	dns    *dnsServer
	nodes  map[int]*node.Node
	ledger *ledger.Ledger
	down   []int // The nodes that need to be started.
	faults int   // The number of faults injected so far.
}

const clientsPort, nodesPort = 9092, 9093

// host returns the DNS name of a node.
func host(id int) string { return fmt.Sprintf("node-%d.%s", id, domain) }

// start starts a cluster whose nodes discover each other through settings, and the clients that produce and consume.
func start(t *testing.T, nodes int, settings ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, net: newNetwork(t), nodes: map[int]*node.Node{}}
	c.dns = startDNS(t)
	var seeds []string
	for id := 1; id <= nodes; id++ {
		c.nodes[id] = node.New(t, append([]string{
			fmt.Sprintf("node.id=%d", id), fmt.Sprintf("listeners=CLIENTS://0.0.0.0:%d,NODES://0.0.0.0:%d", clientsPort, nodesPort),
			"listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT", "inter.broker.listener.name=NODES", fmt.Sprintf("http.listen=0.0.0.0:%d", httpPort),
			"broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=200",
			"controller.quorum.fetch.timeout.ms=1000", "controller.quorum.election.timeout.ms=500",
			"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=5", "transaction.state.log.num.partitions=5",
			fmt.Sprintf("offsets.topic.replication.factor=%d", nodes), fmt.Sprintf("transaction.state.log.replication.factor=%d", nodes),
			fmt.Sprintf("transaction.state.log.min.isr=%d", nodes/2+1),
		}, settings...)...)
		c.net.add(id)
		c.mountDisk(id)
		c.dns.set(host(id), c.net.address(id))
		seeds = append(seeds, fmt.Sprintf("%s:%d", strings.TrimSuffix(host(id), "."), clientsPort))
	}
	c.down = slices.Collect(maps.Keys(c.nodes))
	c.start(c.down...)
	c.ledger = ledger.Open(t, int16(nodes), seeds...)
	c.ledger.Copy()
	c.ledger.Hire(librdkafka, func(args ...string) *exec.Cmd {
		return exec.Command(os.Args[0], append([]string{librdkafka}, args...)...)
	})
	c.ledger.Hire("java", func(args ...string) *exec.Cmd {
		cmd, err := kafka.Java(kafka.Clients, "java/Numbers.java", args...)
		c.net.must(err)
		return cmd
	})
	c.ledger.AwaitVoters(nodes)
	c.ledger.GoesOn("at first")
	return c
}

// waitTimeout bounds waits for events that must happen, however busy the machine is.
const waitTimeout = 2 * time.Minute

// diskSize is more than a test writes.
const diskSize = "256m"

// mountDisk gives a node its own file system.
func (c *cluster) mountDisk(id int) {
	c.t.Helper()
	at := filepath.Dir(c.nodes[id].Data)
	c.net.must(syscall.Mount("tmpfs", at, "tmpfs", 0, "size=1g"))
	unmount := func() { _ = syscall.Unmount(at, syscall.MNT_DETACH) }
	c.t.Cleanup(unmount)
	c.mountExt4(at)
	c.t.Cleanup(unmount)
}

// start starts the given nodes concurrently.
func (c *cluster) start(ids ...int) {
	c.t.Helper()
	c.net.startOn(ids, func(id int) { c.nodes[id].Again() })
	c.down = slices.DeleteFunc(slices.Clone(c.down), func(id int) bool { return slices.Contains(ids, id) })
}

// killRemaining kills all nodes, because in a clean shutdown the last ones would wait for the others. After a
// failure it leaves them running, so that the cleanup can dump their state.
func (c *cluster) killRemaining() {
	for _, n := range c.nodes {
		if !c.t.Failed() {
			n.Kill()
		}
	}
}
