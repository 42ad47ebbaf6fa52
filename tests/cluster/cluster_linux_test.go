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
	"github.com/barnabas-log/barnabas/tests/kafka"
	"github.com/barnabas-log/barnabas/tests/ledger"
	"github.com/barnabas-log/barnabas/tests/node"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == librdkafka {
		numbers(os.Args[2:])
		return
	}
	node.Main(m)
}

// librdkafka is the argument with which this program is a client, and no test.
const librdkafka = "librdkafka"

func TestThreeNodes(t *testing.T) { weather(t, 3, func(f fault) int { return f.three }) }
func TestFiveNodes(t *testing.T)  { weather(t, 5, func(f fault) int { return f.five }) }

// weather harms a cluster as often in each way as is said, or in all at random for as long as $BARNABAS_SOAK says. Half of its nodes at
// most are harmed at once, since the others have all that was acknowledged.
func weather(t *testing.T, nodes int, often func(fault) int) {
	if !isInside(t) {
		return
	}
	c := start(t, nodes, "cluster.discover=srv:"+strings.TrimSuffix(service, "."), fmt.Sprintf("cluster.bootstrap.expect=%d", nodes))
	defer c.end()
	c.ledger.Chain(nodes / 2 % 2) // The other half than with the other number of nodes.
	seed := seeds.One(t)
	r := rand.New(rand.NewPCG(seed, 0))
	together := nodes / 2
	if s := os.Getenv("BARNABAS_SOAK"); s != "" {
		long, err := time.ParseDuration(s)
		c.net.ok(err)
		all := slices.DeleteFunc(faults(), func(f fault) bool { return often(f) == 0 })
		for began := time.Now(); time.Since(began) < long; {
			var some []fault
			for range together {
				some = append(some, all[r.IntN(len(all))])
			}
			c.suffer(some...)
		}
	} else {
		for _, some := range days(r, together, often) {
			c.suffer(some...)
		}
	}
	c.ledger.Close()
	t.Logf("%d faults", c.faults)
}

// isInside has a test run again in a network of its own, beside others, and reports whether it is there.
func isInside(t *testing.T) bool {
	t.Helper()
	t.Parallel() // Most of the time they wait for something to time out.
	// Jars cannot be fetched from inside.
	if _, err := kafka.Jars(kafka.Clients); errors.Is(err, kafka.ErrMissing) {
		node.Missing(t, err.Error())
	} else if err != nil {
		t.Fatal(err)
	}
	return node.OwnNetwork(t)
}

// days are all faults in some order, with as many at once as may be. Slow ones come together, since they are waited for together.
func days(r *rand.Rand, together int, often func(fault) int) (all [][]fault) {
	var slow, quick []fault
	for _, f := range faults() {
		for range often(f) {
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

// suffer has faults at the same time, each of another node.
func (c *cluster) suffer(all ...fault) {
	c.t.Helper()
	victims, what, stops := map[int]fault{}, "", false
	took, began := "", time.Now()
	step := func(name string) {
		took += fmt.Sprintf(", %s %d ms", name, time.Since(began).Milliseconds())
		began = time.Now()
	}
	c.ledger.AwaitInSync("before the next fault")
	c.ledger.AwaitVoters(len(c.nodes))
	step("in sync")
	for _, f := range all {
		id := f.whom(c)
		for other := range c.nodes {
			if _, has := victims[id]; has {
				id = other
			}
		}
		victims[id] = f
		what += fmt.Sprintf(" node %d: %s;", id, f.name)
		stops = stops || f.stops
	}
	for id, f := range victims {
		f.harm(c, id)
	}
	step("harmed")
	if !stops {
		c.ledger.GoesOn("while" + what)
		step("went on")
	}
	for id, f := range victims {
		if f.mend != nil {
			f.mend(c, id)
		}
	}
	c.start(c.down...)
	step("mended")
	c.ledger.GoesOn("after" + what)
	step("goes on")
	c.t.Logf("%s%s%s", time.Now().Format(time.TimeOnly), what, took[1:])
}

// cluster are nodes by their ids, which begin with 1; each runs on the machine of that number.
type cluster struct {
	t      *testing.T
	net    *network
	names  *names
	nodes  map[int]*node.Node
	ledger *ledger.Ledger
	down   []int // The nodes that are to be started.
	faults int   // How many there were.
}

const clientsPort, nodesPort = 9092, 9093

// host is the name of a node, as DNS knows it.
func host(id int) string { return fmt.Sprintf("node-%d.%s", id, domain) }

// start starts nodes that find each other as some settings say, and those who write and read.
func start(t *testing.T, nodes int, settings ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, net: newNetwork(t), nodes: map[int]*node.Node{}}
	c.names = serveNames(t)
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
		c.disk(id)
		c.names.set(host(id), c.net.address(id))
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
		c.net.ok(err)
		return cmd
	})
	c.ledger.AwaitVoters(nodes)
	c.ledger.GoesOn("at first")
	return c
}

// patience is for what has to happen, however busy the machine is.
const patience = 2 * time.Minute

// diskSize is more than a test writes.
const diskSize = "256m"

// disk gives a node one of its own.
func (c *cluster) disk(id int) {
	c.t.Helper()
	at := filepath.Dir(c.nodes[id].Data)
	c.net.ok(syscall.Mount("tmpfs", at, "tmpfs", 0, "size=1g"))
	unmount := func() { _ = syscall.Unmount(at, syscall.MNT_DETACH) }
	c.t.Cleanup(unmount)
	c.mountExt4(at)
	c.t.Cleanup(unmount)
}

// start starts nodes that are down, together.
func (c *cluster) start(ids ...int) {
	c.t.Helper()
	c.net.on(ids, func(id int) { c.nodes[id].Again() })
	c.down = slices.DeleteFunc(slices.Clone(c.down), func(id int) bool { return slices.Contains(ids, id) })
}

// end kills all: the last ones would wait for the others. Of a test that failed they say what they do.
func (c *cluster) end() {
	for _, n := range c.nodes {
		if !c.t.Failed() {
			n.Kill()
		}
	}
}
