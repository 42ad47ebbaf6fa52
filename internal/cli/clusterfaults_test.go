package cli_test

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/broker"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/ports"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/wire"
)

// outlastStalls keeps the controller in office while the process is short of CPU. The clusters of all parallel tests share this
// process, so on a busy machine all their nodes can stall for longer than the default of two seconds.
const outlastStalls = "controller.quorum.fetch.timeout.ms=10000"

// runAt runs a command line against a broker and returns stdout and stderr together.
func runAt(t *testing.T, address, line string) (string, error) {
	out, err := inProcess(t, append(strings.Fields(line), "-b", address)...).CombinedOutput()
	return string(out), err
}

// mustRun fails the test unless the command succeeds and prints every wanted string.
func mustRun(t *testing.T, address, line string, want ...string) string {
	t.Helper()
	out, err := runAt(t, address, line)
	if err != nil || slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(out, w) }) {
		t.Fatalf("%s: %v; want %q in:\n%s", line, err, want, out)
	}
	return out
}

// mustFail fails the test unless the command fails and prints the wanted string.
func mustFail(t *testing.T, address, line, want string) {
	t.Helper()
	if out, err := runAt(t, address, line); err == nil || !strings.Contains(out, want) {
		t.Errorf("%s: %v; want a failure with %q in:\n%s", line, err, want, out)
	}
}

func TestMovePartitionAndChangeReplicationFactor(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	nodes := barnabastest.Cluster(t, 3, outlastStalls)
	at := nodes[0].Address()
	awaitReplicas := func(pattern string) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
			if out := mustRun(t, at, "topic describe letters"); regexp.MustCompile(`(?m)^0 +` + pattern).MatchString(out) {
				return
			} else if time.Now().After(end) {
				t.Fatalf("want %q in:\n%s", pattern, out)
			}
		}
	}
	mustRun(t, at, "topic create letters --partitions 2 --replication-factor 1")
	produceLines(t, at, "letters", "one\n")
	mustRun(t, at, "partition move letters -p 0 --to 3,2 --throttle 10MB", "[3 2]")
	awaitReplicas(`3 +\d+ +\[3 2\]`)
	mustRun(t, at, "partition move letters -p 0:3,2", "already")
	mustRun(t, at, "topic set-replication-factor letters -r 3", "[3 2 1]")
	mustRun(t, at, "topic set-replication-factor letters -r 1 --dry-run", "warning: this lowers the replication factor from 3 to 1")
	mustRun(t, at, "partition move letters -p 0:1,2,3 -p 1:1,2,3")
	awaitReplicas(`1 +\d+ +\[1 2 3\]`)
	mustRun(t, at, "cluster health", "all is well")
	mustRun(t, at, "cluster health --without 3", "Without node 3, everything would stay available.")
	mustFail(t, at, "cluster health --without 2,3", "the metadata quorum would lose its majority")
	mustFail(t, at, "cluster health --without 2 --without 3 --json", `{"canStop":false,"nodes":[2,3],"quorum":true,`)
	mustFail(t, at, "cluster health --without north", `the cluster has no node or rack "north"`)
	mustFail(t, at, "cluster health --without=", "want a node id or a rack")
	mustFail(t, at, "partition move letters -p 2 --to 1", "no partition letters-2")
	mustFail(t, at, "partition move letters -p 0 --to 1,9", "no node 9")
	mustFail(t, at, "partition move letters -p 0 --to 1,1", "named twice")
	mustFail(t, at, "topic set-replication-factor letters -r 4", "needs as many nodes")
	mustFail(t, at, "topic set-replication-factor letters -r 0", "want 1 or more")
	mustFail(t, at, "topic set-replication-factor missing -r 1", "UNKNOWN_TOPIC_OR_PARTITION")

	stopNode(t, nodes[2], at)
	if out := mustRun(t, at, "cluster status", "node 3 is down"); !regexp.MustCompile(`QUORUM +LAG +LEADERS +REPLICAS +OUT OF SYNC\n(.*\n){2}3 .* down +voter `).MatchString(out) {
		t.Errorf("cluster status:\n%s", out)
	}
	mustFail(t, at, "cluster health", "cluster is not healthy")
	mustFail(t, at, "cluster health --without 2", "node 2 cannot be stopped now")
	mustFail(t, at, "doctor", "start the node at "+nodes[2].Address())
	mustRun(t, at, "topic alter letters --replication-factor 2 --yes", "from 3 to 2")
	awaitReplicas(`1 +\d+ +\[1 2\]`) // The replica outside the ISR was removed.
	mustFail(t, at, "partition move letters -p 0 --to 1,3", "node 3 cannot take a replica")
	mustRun(t, at, "consume letters -o :end", "one\n")
}

func TestRaiseReplicationFactorOfAllTopics(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	nodes := barnabastest.Cluster(t, 3, outlastStalls)
	at := nodes[0].Address()
	const raise, minISR = "topic set-replication-factor --all ", "config describe topic single min.insync.replicas --json"
	mustRun(t, at, "topic create single -p 2 -r 1")
	mustRun(t, at, "topic create own -r 1 -c min.insync.replicas=1")
	mustRun(t, at, "topic create triple -r 3")
	mustRun(t, at, "chain create x --nodes 2 --to b --yes")
	mustRun(t, at, "topic create apple")
	produceLines(t, at, "single", "one\n")
	mustFail(t, at, raise+"single -r 3", "either topics or --all")
	mustFail(t, at, "topic set-replication-factor -r 3", "either topics or --all")
	mustFail(t, at, raise+"-r 1", "want 2 or more")
	mustFail(t, at, raise+"-r 4", "needs as many nodes")
	mustRun(t, at, raise+"-r 3 --dry-run", "single", "own")
	if out := mustRun(t, at, raise+"-r 2", "single", "own"); strings.Contains(out, "triple") || strings.Contains(out, "apple") {
		t.Errorf("a topic with more replicas, or one of a chain, has changed:\n%s", out)
	}
	mustRun(t, at, minISR, `"value":"1"`)
	mustRun(t, at, raise+"-r 3 --throttle 10MB", "set min.insync.replicas=2 on 1 topic\n")
	mustRun(t, at, minISR, `"value":"2"`)
	mustRun(t, at, "config describe topic own min.insync.replicas --json", `"value":"1"`)
	mustRun(t, at, raise+"-r 3", "already")

	// An offline partition fails the command, but does not hold up the others.
	mustRun(t, at, "topic create online offline -r 1")
	mustRun(t, at, "partition move online -p 0 --to 1 --yes")
	mustRun(t, at, "partition move offline -p 0 --to 3 --yes")
	stopNode(t, nodes[2], at)
	mustFail(t, at, raise+"-r 2", "cannot add replicas to 1 partition without a leader (offline-0)")
	mustRun(t, at, "topic describe online", "[1 2]")
}

// The new controller does not list the fourth node as an observer until that node has fetched from it.
func TestRemoveFormerControllerKeepsQuorumSize(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	nodes := barnabastest.Cluster(t, 4, outlastStalls)
	at := nodes[1].Address()
	mustRun(t, at, "cluster status", "controller 1")
	stopNode(t, nodes[0], at)
	if out := mustRun(t, at, "cluster remove 1", "node 1 is removed"); strings.Contains(out, "quorum") {
		t.Errorf("unexpected warning:\n%s", out)
	}
}

func TestLoweringRedundancyWarns(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	nodes := barnabastest.Cluster(t, 3, outlastStalls)
	at := nodes[0].Address()
	mustRun(t, at, "topic create apple zebra -p 2 --replicas 3")
	mustRun(t, at, "chain create x --nodes 2 --to b --yes",
		"warning: this lowers the replication factor from 3 to 1 for 2 partitions of topic apple", "replication factor lowered for 2 partitions")
	if out := mustRun(t, at, "chain extend x --nodes 1"); strings.Contains(out, "warning") {
		t.Errorf("adding a replica warns:\n%s", out)
	}
	mustRun(t, at, "chain shrink x --nodes 2 --yes", "from 2 to 1 for 2 partitions of topic apple")
	mustRun(t, at, "cluster drain 3 --lower-replication-factor", "warning: this lowers the replication factor from 3 to 2 for 2 partitions of topic zebra")
	mustRun(t, at, "cluster drain 3 --lower-replication-factor", "node 3 has no replicas")
	mustRun(t, at, "cluster drain 3 --end")
	mustRun(t, at, "topic create single -p 6 --replicas 1")
	stopNode(t, nodes[2], at)
	mustRun(t, at, "cluster remove 3 --force --yes", "of topic single", "records are lost", "metadata quorum from 3 voters to 1")
}

// stopNode stops a node and waits until the node at the given address reports it as fenced.
func stopNode(t *testing.T, node *broker.Broker, address string) {
	t.Helper()
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if out, _ := runAt(t, address, "cluster status --json"); strings.Contains(out, `"fenced":true`) {
			return
		}
	}
	t.Fatal("the stopped node was not fenced")
}

func TestStatusExplainsElections(t *testing.T) {
	t.Parallel()
	nodes := barnabastest.Cluster(t, 3, outlastStalls)
	at := nodes[0].Address()
	mustRun(t, at, "topic create single -p 3 --replicas 1")
	mustRun(t, at, "topic create triple -p 3 --replicas 3")
	stopNode(t, nodes[2], at)
	out, _ := runAt(t, at, "cluster status")
	for _, row := range []string{
		`PARTITION +ELECTED +REASON`,
		`single-\d +none +no replica is live; waiting for node 3`,
		`triple-\d +[12] +it is the first live replica that has every committed record`,
	} {
		if !regexp.MustCompile(`(?m)^` + row).MatchString(out) {
			t.Errorf("want %q in:\n%s", row, out)
		}
	}
}

func TestRaisingAllTopicsReportsLeaderlessPartitions(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	nodes := barnabastest.Cluster(t, 3, outlastStalls)
	at := nodes[0].Address()
	mustRun(t, at, "topic create letters -p 3 --replicas 1")
	stopNode(t, nodes[2], at)
	out, err := runAt(t, at, "topic set-replication-factor --all -r 2 --timeout 10s")
	if err == nil || !strings.Contains(out, "cannot add replicas to 1 partition without a leader (letters-") {
		t.Errorf("%v:\n%s", err, out)
	}
}

// TestMovesIgnoreDeletedTopic deletes a topic after a command has planned its moves and before the controller sees them.
func TestMovesIgnoreDeletedTopic(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	var direct string
	var ready sync.WaitGroup
	ready.Add(1)
	proxy := barnabastest.Scripted(t, func(req wire.Request) (wire.Response, error) {
		if req.Key() == wire.AlterPartitionReassignmentsKey {
			ready.Wait()
			_, _ = runAt(t, direct, "topic delete doomed") // Ignore the error: on later requests the topic is already deleted.
		}
		return nil, nil
	})
	second, err := broker.Start(t.Context(), broker.Options{Join: []string{proxy}})
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	direct = second.Address()
	ready.Done()
	mustRun(t, proxy, "cluster status --wait 30s")
	mustRun(t, proxy, "topic create doomed kept -p 2 --replicas 1")
	mustRun(t, proxy, "cluster drain 2", "moved off node 2")
	mustRun(t, proxy, "cluster drain 2 --end")
	mustRun(t, proxy, "topic create doomed -p 2 --replicas 1")
	mustRun(t, proxy, "topic set-replication-factor --all -r 2")
	if out := mustRun(t, proxy, "topic describe kept"); strings.Count(out, "[1 2]")+strings.Count(out, "[2 1]") != 4 {
		t.Errorf("want two replicas in sync for both partitions:\n%s", out)
	}
}

func TestDevClusterIsReadyWithAllVoters(t *testing.T) {
	//test:race
	t.Parallel()
	first := consecutivePorts(t, 3)
	cmd := exec.Command("barnabas", "dev", "cluster", "--data-dir", t.TempDir(), "--listen", first, "--racks", "a,b,c", "-o", "durability=os")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	stop := func() { _ = cmd.Process.Signal(syscall.SIGTERM) }
	defer time.AfterFunc(2*time.Minute, stop).Stop()
	voters := 0
	var log strings.Builder
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Fprintln(&log, lines.Text())
		if strings.Contains(lines.Text(), " serve --data-dir ") {
			checkRestart(t, lines.Text(), first)
			stop()
		}
		brokers, ready := strings.CutPrefix(lines.Text(), "  export BARNABAS_BROKERS=")
		if !ready {
			continue
		}
		req := wire.NewDescribeQuorumRequest()
		topic := wire.Extend(&req.Topics)
		topic.TopicName = "__cluster_metadata"
		wire.Extend(&topic.Partitions)
		c := conn.New(first, conn.Options{})
		if resp, err := c.Do(t.Context(), req); err == nil {
			voters = len(resp.(*wire.DescribeQuorumResponse).Topics[0].Partitions[0].CurrentVoters)
		}
		c.Close()
		if out, err := runAt(t, brokers, "cluster health --without c --wait 30s"); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		checkFailover(t, log.String(), brokers)
	}
	if n := strings.Count(log.String(), "To start it again"); n != 1 {
		t.Errorf("%d nodes have advice for a restart, want only the one that was killed:\n%s", n, &log)
	}
	if err := cmd.Wait(); err != nil || voters != 3 {
		t.Errorf("reported ready with %d voters, exit: %v\n%s", voters, err, &log)
	}
	for _, want := range []string{"ready as node 1, process ", "ready as node 3, process ", "console at http://127.0.0.1:", "to lose rack b: kill -9 "} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &log)
		}
	}
}

// checkFailover kills the first node of a development cluster, and continues with the addresses that the cluster printed.
func checkFailover(t *testing.T, log, brokers string) {
	pid, _ := strconv.Atoi(regexp.MustCompile(`process (\d+)`).FindStringSubmatch(log)[1])
	node, err := os.FindProcess(pid)
	if err == nil {
		err = node.Kill()
	}
	if err != nil {
		t.Error(err)
	}
	for _, line := range []string{"cluster status", "topic list", "topic create after --replicas 2", "group list"} {
		if out, err := runAt(t, brokers, line); err != nil || strings.Contains(out, "start one") {
			t.Errorf("%s after the first node was killed: %v\n%s", line, err, out)
		}
	}
}

// checkRestart runs the command that a development cluster has printed for a killed node, in another directory.
func checkRestart(t *testing.T, command, address string) {
	node := exec.Command("sh", "-c", "exec "+command)
	node.Dir = t.TempDir()
	if err := node.Start(); err != nil {
		t.Errorf("%s: %v", command, err)
		return
	}
	defer func() {
		_ = node.Process.Kill()
		_ = node.Wait()
	}()

	if out, err := runAt(t, address, "cluster health --without c --wait 40s"); err != nil {
		t.Errorf("the cluster is not healthy after %s: %v\n%s", command, err, out)
	}
}

// consecutivePorts returns the first of n free loopback ports. They are below the ephemeral range, so that the kernel
// does not give them to another test in the meantime.
func consecutivePorts(t *testing.T, n int) string {
	t.Helper()
	for range 100 {
		base, free := 20000+rand.IntN(10000), 0
		for i := range n {
			if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", base+i)); err == nil {
				ports.ShutDown(l.(*net.TCPListener))
				free++
			}
		}
		if free == n {
			return fmt.Sprint("127.0.0.1:", base)
		}
	}
	t.Fatal("no free ports")
	return ""
}
