//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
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

// runFaults injects each fault up to as many times as count says, or random faults for the duration in $BARNABAS_SOAK. At
// most half of the nodes are affected at once, so that the others hold every acknowledged record.
func runFaults(t *testing.T, nodes int, count func(fault) int) {
	if !inOwnNetwork(t) {
		return
	}
	c := start(t, nodes, "cluster.discover=srv:"+strings.TrimSuffix(service, "."), fmt.Sprintf("cluster.bootstrap.expect=%d", nodes))
	c.ledger.Chain(nodes / 2 % 2) // The three-node and five-node tests chain different halves of the topics.
	seed := seeds.One(t)
	r := rand.New(rand.NewPCG(seed, 0))
	together := nodes / 2
	if s := os.Getenv("BARNABAS_SOAK"); s != "" {
		long, err := time.ParseDuration(s)
		c.must(err)
		all := slices.DeleteFunc(faults(), func(f fault) bool { return count(f) == 0 })
		for began := time.Now(); time.Since(began) < long; {
			var some []fault
			for range together {
				some = append(some, all[r.IntN(len(all))])
			}
			c.injectFaults(some...)
		}
	} else {
		rounds := node.Rounds(t, 1)
		for _, some := range scheduleFaults(r, together, func(f fault) int { return min(count(f), rounds) }) {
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
func (c *injector) injectFaults(all ...fault) {
	c.t.Helper()
	victims, what, blocksWrites := map[int]fault{}, "", false
	took, began := "", time.Now()
	step := func(name string) {
		took += fmt.Sprintf(", %s %d ms", name, time.Since(began).Milliseconds())
		began = time.Now()
	}
	c.ledger.AwaitInSync("before the next fault")
	c.ledger.AwaitVoters(len(c.IDs()))
	step("in sync")
	for _, f := range all {
		id := f.target(c)
		for _, other := range c.shuffledIDs() {
			if _, has := victims[id]; has {
				id = other
			}
		}
		victims[id] = f
		what += fmt.Sprintf(" node %d: %s;", id, f.name)
		blocksWrites = blocksWrites || f.blocksWrites
	}
	for id, f := range victims {
		c.ledger.ExpectFault() // Choosing the victims, or another fault, may have taken long.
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
	c.Launch()
	step("repaired")
	c.ledger.GoesOn("after" + what)
	step("progress after")
	c.t.Logf("%s%s%s", time.Now().Format(time.TimeOnly), what, took[1:])
}

// injector puts faults into a cluster. Each node has its own disk, and runs on the machine with its ID.
type injector struct {
	*node.Cluster
	t      *testing.T
	net    *node.Network
	disks  map[int]*node.Disk
	dns    *dnsServer
	ledger *ledger.Ledger
	faults int // The number of faults injected so far.
}

func newInjector(t *testing.T) *injector {
	return &injector{Cluster: node.NewCluster(t), t: t, net: node.NewNetwork(t), disks: map[int]*node.Disk{}}
}

const clientsPort, nodesPort = 9092, 9093

// host returns the DNS name of a node.
func host(id int) string { return fmt.Sprintf("node-%d.%s", id, domain) }

// start starts a cluster whose nodes discover each other through settings, and the clients that produce and consume.
func start(t *testing.T, nodes int, settings ...string) *injector {
	t.Helper()
	c := newInjector(t)
	c.dns = startDNS(t, c.net.Address(node.TestHost))
	var seeds []string
	for id := 1; id <= nodes; id++ {
		c.addMachine(id, append([]string{
			fmt.Sprintf("listeners=CLIENTS://0.0.0.0:%d,NODES://0.0.0.0:%d", clientsPort, nodesPort),
			"listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT", "inter.broker.listener.name=NODES", fmt.Sprintf("http.listen=0.0.0.0:%d", httpPort),
			"broker.session.timeout.ms=1000", "broker.heartbeat.interval.ms=200",
			"controller.quorum.fetch.timeout.ms=1000", "controller.quorum.election.timeout.ms=500",
			"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=5", "transaction.state.log.num.partitions=5",
			fmt.Sprintf("offsets.topic.replication.factor=%d", nodes), fmt.Sprintf("transaction.state.log.replication.factor=%d", nodes),
			fmt.Sprintf("transaction.state.log.min.isr=%d", nodes/2+1),
		}, settings...)...)
		c.dns.set(host(id), c.net.Address(id))
		seeds = append(seeds, fmt.Sprintf("%s:%d", strings.TrimSuffix(host(id), "."), clientsPort))
	}
	c.Launch()
	c.ledger = ledger.Open(t, int16(nodes), seeds...)
	c.ledger.Copy()
	c.ledger.Hire(librdkafka, func(args ...string) *exec.Cmd {
		return exec.Command(os.Args[0], append([]string{librdkafka}, args...)...)
	})
	c.ledger.Hire("java", func(args ...string) *exec.Cmd {
		cmd, err := kafka.Java(kafka.Clients, "java/Numbers.java", args...)
		c.must(err)
		return cmd
	})
	c.ledger.AwaitVoters(nodes)
	c.ledger.GoesOn("at first")
	return c
}

// waitTimeout bounds waits for events that must happen, however busy the machine is.
const waitTimeout = 2 * time.Minute

// diskSize is more than a test writes.
const diskSize = "256M"

// addMachine adds a node without starting it. Its disk has ext4, which unlike tmpfs can be frozen.
func (c *injector) addMachine(id int, settings ...string) {
	c.t.Helper()
	c.disks[id] = node.MountMemoryDisk(c.t, c.t.TempDir(), "ext4", diskSize, "-m", "0", "-b", "4096")
	n := c.Add(id, settings...)
	n.Data, n.Namespace = c.disks[id].Data(), c.net.Add(id)
}

// shuffledIDs lets the victims, and the order of kills, vary between faults.
func (c *injector) shuffledIDs() []int {
	ids := c.IDs()
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}

func (c *injector) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
