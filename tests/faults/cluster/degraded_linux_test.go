//go:build integration

package cluster

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

// onDefaults is the argument that makes this binary call runOnDefaults.
const onDefaults = "on-defaults"

// Node 1 is the only bootstrap server, the leader of every partition, and both coordinators. While its disk hangs, and while
// its peers cannot connect to it, the producer, the group and the transactions of four libraries make progress. The nodes and
// the clients have their default timeouts.
func TestClientsLeaveADegradedNode(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	c := startOnDefaults(t)
	libraries := []string{"java", librdkafka, "franz-go", "barnabas"}
	c.createTopicsOnNode1(nil, libraries...)
	c.createTopicsOnNode1(map[string]string{"cleanup.policy": "compact"}, "__consumer_offsets", "__transaction_state")
	clients := &progress{t: t, steps: map[string][]time.Time{}}
	for _, library := range libraries {
		clients.start(library, c.clientAddress(1))
	}
	f := func(evidence string, inject func(id int) (repair func())) {
		c.restoreNode1(len(libraries) + 2)
		clients.await()
		began := time.Now()
		defer inject(1)()
		c.awaitCommand(2, "cluster status", "its network; it leads no partition")
		clients.await()
		c.awaitCommand(1, "cluster status", "node 1 is degraded: "+evidence)
		t.Logf("longest pauses: %s", clients.longestPauses(began))
	}
	f("its syncs", func(id int) func() {
		c.disks[id].Freeze()
		return c.disks[id].Thaw
	})
	f("", func(id int) func() { return c.net.DropFromPort(id, nodesPort) })
}

func startOnDefaults(t *testing.T) *injector {
	c := newInjector(t)
	for id := 1; id <= 3; id++ {
		settings := []string{
			fmt.Sprintf("listeners=CLIENTS://%s,NODES://%v:%d", c.clientAddress(id), c.net.Address(id), nodesPort),
			"listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT", "inter.broker.listener.name=NODES", "group.initial.rebalance.delay.ms=0",
		}
		if id > 1 {
			settings = append(settings, fmt.Sprintf("cluster.join=%v:%d", c.net.Address(1), nodesPort))
		}
		c.addMachine(id, settings...)
		c.Launch(id)
	}
	return c
}

func (c *injector) clientAddress(id int) string {
	return fmt.Sprintf("%v:%d", c.net.Address(id), clientsPort)
}

// command runs a command line with one node as its bootstrap server.
func (c *injector) command(id int, line string) string {
	out, err := c.At(c.clientAddress(id)).Try(line)
	if err != nil {
		return fmt.Sprintf("%s%v", out, err)
	}
	return out + succeeded
}

// succeeded ends the output of a command that exits with 0.
const succeeded = "exit status 0"

func (c *injector) awaitCommand(id int, line, want string) {
	c.t.Helper()
	c.awaitOutput(want, func() string { return c.command(id, line) })
}

func (c *injector) createTopicsOnNode1(config map[string]string, names ...string) {
	client, err := barnabas.Dial(c.t.Context(), c.clientAddress(1))
	c.must(err)
	defer client.Close()
	for _, name := range names {
		c.must(client.Admin().CreateTopics(c.t.Context(), admin.NewTopic{Name: name, Config: config, Placed: [][]model.NodeID{{1, 2, 3}}}))
	}
}

// restoreNode1 ends a demotion without waiting for the healthy period, and lets node 1 lead all partitions.
func (c *injector) restoreNode1(partitions int) {
	c.t.Helper()
	c.awaitCommand(2, "config set broker --default node.health.enable=false", succeeded)
	c.awaitCommand(2, "cluster health --wait 1m", succeeded)
	c.awaitOutput(fmt.Sprintf(`"leads":%d`, partitions), func() string {
		elected := c.command(2, "partition elect")
		node1, _, _ := strings.Cut(c.command(2, "cluster status --json"), `"copies"`)
		return elected + node1
	})
	c.awaitCommand(2, "config unset broker --default node.health.enable", succeeded)
}

// progress follows client processes, which print a role's name whenever it has completed a step.
type progress struct {
	t     *testing.T
	mu    sync.Mutex
	steps map[string][]time.Time // By library and role.
}

func (p *progress) start(library, bootstrap string) {
	cmd, err := exec.Command(os.Args[0], onDefaults, bootstrap, library), error(nil)
	if library == "java" {
		if cmd, err = kafka.Java(kafka.Clients, "java/Defaults.java", bootstrap, library); err != nil {
			p.t.Fatal(err)
		}
	}
	cmd.Stderr = p.t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.t.Fatal(err)
	}
	for _, role := range []string{"producer", "group", "transaction"} {
		p.mu.Lock()
		p.steps[library+" "+role] = nil
		p.mu.Unlock()
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			p.record(library + " " + lines.Text())
		}
	})
	p.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
	})
}

func (p *progress) record(role string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if steps, isRole := p.steps[role]; isRole {
		p.steps[role] = append(steps, time.Now())
	}
}

// since returns each role's steps after a time.
func (p *progress) since(t time.Time) map[string][]time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	recent := map[string][]time.Time{}
	for role, steps := range p.steps {
		recent[role] = slices.DeleteFunc(slices.Clone(steps), t.After)
	}
	return recent
}

// await waits until every role has completed more steps than can have been under way.
func (p *progress) await() {
	p.t.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		stuck := p.since(began)
		if maps.DeleteFunc(stuck, func(_ string, steps []time.Time) bool { return len(steps) >= 5 }); len(stuck) == 0 {
			return
		}
		if time.Since(began) > waitTimeout {
			p.t.Fatalf("no progress: %q", slices.Sorted(maps.Keys(stuck)))
		}
	}
}

func (p *progress) longestPauses(began time.Time) string {
	var all []string
	for role, steps := range p.since(began) {
		longest, last := time.Duration(0), began
		for _, at := range steps {
			longest, last = max(longest, at.Sub(last)), at
		}
		all = append(all, fmt.Sprintf("%s %.1f s", role, longest.Seconds()))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
