//go:build integration

package packages

import (
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// awaitExit repeats a barnabas command until it has an exit code and prints a text.
func awaitExit(t *testing.T, line string, code int, want string) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		cmd := exec.Command(node.Binary(t), strings.Fields(line)...)
		cmd.Stdin = strings.NewReader("hello\n")
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() == code && strings.Contains(string(out), want) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v, want exit code %d and %q:\n%s", line, err, code, want, out)
		}
	}
}

func TestSeparateClustersAreNamed(t *testing.T) {
	t.Parallel()
	a, b := node.Start(t), node.Start(t)
	for _, command := range []string{"cluster status", "doctor"} {
		awaitExit(t, command+" -b "+a.Addr+","+b.Addr, 1, "belongs to a separate cluster")
	}
	b.Stop()
	awaitExit(t, "cluster health -b "+a.Addr+","+b.Addr, 0, "all is well")
	a.Set("cluster.join=" + a.Addr + "," + b.Addr)
	a.Restart()
	b.Again()
	for _, command := range []string{"cluster status", "doctor"} {
		awaitExit(t, command+" -b "+a.Addr, 1, "node 1 has not joined its configured cluster: "+b.Addr)
	}
}

func TestWaitingStatusAdvisesOnce(t *testing.T) {
	t.Parallel()
	out, _ := exec.Command(node.Binary(t), "cluster", "status", "--wait", "3s", "-b", node.FreeAddr(t)).CombinedOutput()
	if strings.Count(string(out), "no broker responds at") != 1 {
		t.Errorf("the command printed:\n%s", out)
	}
}

// A container without a volume comes back with an empty directory.
func TestAdvisedElectionRevivesOnlyReplicas(t *testing.T) {
	t.Parallel()
	c := node.NewCluster(t, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0")
	c.Grow(2)
	c.Join(3) // It has a node.id.
	brokers := " -b " + c.Node(1).Addr
	awaitExit(t, "cluster health"+brokers, 0, "3 nodes")
	awaitExit(t, "topic create letters -p 3 -r 1"+brokers, 0, "")
	useAllPartitions := func() {
		for _, i := range []string{"0", "1", "2"} { // These groups have different coordinators.
			awaitExit(t, "produce letters --partition "+i+brokers, 0, "")
			awaitExit(t, "consume letters --from-beginning -n 1 --group "+i+brokers, 0, "hello")
		}
	}
	useAllPartitions()
	awaitExit(t, "topic create restored -p 3 -r 1"+brokers, 0, "")
	for _, i := range []string{"0", "1", "2"} {
		awaitExit(t, "produce restored --partition "+i+brokers, 0, "")
	}
	n := c.Node(3)
	n.Stop()
	must(t, os.Rename(n.Data, n.Data+".old"))
	n.Again()
	awaitExit(t, "cluster health"+brokers, 1, "To end the wait of restored-")
	awaitExit(t, "cluster health"+brokers, 1, "its only log is missing; stop node 3")

	n.Stop() // A log that comes back needs no election.
	node.RunTool(t, "sh", "-c", `mv "$0".old/restored-* "$0"`, n.Data)
	n.Again()
	awaitExit(t, "consume restored --from-beginning -n 3"+brokers, 0, "hello\nhello\nhello")

	awaitExit(t, "cluster health"+brokers, 1, "To end the wait of letters-")
	awaitExit(t, "doctor"+brokers, 1, "accept the loss of their records: barnabas partition elect --unclean")
	awaitExit(t, "partition elect --unclean --yes"+brokers, 0, "")
	awaitExit(t, "cluster health --json"+brokers, 0, `"address":"`+n.Addr+`","fenced":false,"votes":true,"lag":0,`) // The lag is that of the new disk.
	useAllPartitions()
}

// An operator may first try to move the partition away from the node that has lost it. After a crash, the controller has
// elected that node uncleanly, which must not pass for the operator's consent to an empty log.
func TestAdviceForAMissingLogHoldsDuringAMove(t *testing.T) {
	t.Parallel()
	t.Run("stopped", func(t *testing.T) { moveMissingLogs(t, (*node.Node).Stop) })
	t.Run("crashed", func(t *testing.T) {
		moveMissingLogs(t, func(n *node.Node) {
			n.Kill()
			must(t, os.Remove(n.Data+"/barnabas-marks")) // Without it, the node must assume a power failure.
		})
	})
}

func moveMissingLogs(t *testing.T, stop func(*node.Node)) {
	c := node.NewCluster(t, "durability=os")
	c.Grow(3)
	n, away, brokers := c.Node(3), t.TempDir(), " -b "+c.Node(1).Addr
	awaitExit(t, "cluster health"+brokers, 0, "3 nodes")
	moves := kadm.AlterPartitionAssignmentsReq{"lost": {0: {1}}, "lost-too": {0: {2}}, "restored": {0: {1}}}
	for topic := range moves {
		awaitExit(t, "topic create "+topic+" -p 1 -r 1"+brokers, 0, "")
		awaitExit(t, "partition move "+topic+" -p 0 --to 3 --yes"+brokers, 0, "")
		awaitExit(t, "produce "+topic+brokers, 0, "")
	}
	stop(n)
	node.RunTool(t, "sh", "-c", `mv "$0"/lost-* "$0"/restored-* "$1"`, n.Data, away)
	n.Again()
	awaitExit(t, "cluster health"+brokers, 1, "its only log is missing")
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Node(1).Addr))
	must(t, err)
	defer client.Close()
	startMoves := func() {
		started, err := kadm.NewClient(client).AlterPartitionAssignments(t.Context(), moves)
		must(t, errors.Join(err, started.Error()))
		awaitExit(t, "cluster health"+brokers, 1, "3 partitions without a leader")
		awaitExit(t, "cluster health"+brokers, 1, "its only log is missing; stop node 3")
	}
	startMoves()
	awaitExit(t, "cluster rebalance --cancel"+brokers, 0, "")
	awaitExit(t, "cluster health"+brokers, 1, "0 moving")
	startMoves()

	c.Node(2).Stop() // One of the two elections cannot choose the target.
	for _, topic := range []string{"lost", "lost-too"} {
		awaitExit(t, "cluster health"+brokers, 1, "barnabas partition elect "+topic+" -p 0 --unclean")
		awaitExit(t, "partition elect "+topic+" -p 0 --unclean --yes"+brokers, 0, "")
		awaitExit(t, "produce "+topic+brokers, 0, "")
	}
	c.Node(2).Again()
	n.Stop()
	node.RunTool(t, "sh", "-c", `mv "$1"/restored-* "$0"`, n.Data, away)
	n.Again()
	awaitExit(t, "consume restored --from-beginning -n 1"+brokers, 0, "hello")
	awaitExit(t, "cluster health"+brokers, 0, "0 moving")
}

// Kubernetes sends new clients only to pods that pass the probe.
func TestBrokenTopicLeavesANodeReady(t *testing.T) {
	t.Parallel()
	c, probes := node.NewCluster(t), []string{node.FreeAddr(t), node.FreeAddr(t), node.FreeAddr(t)}
	c.Grow(3)
	brokers := " -b " + strings.Join(c.Seeds(), ",")
	awaitExit(t, "cluster health"+brokers, 0, "3 nodes")
	awaitExit(t, "topic create broken -r 3"+brokers, 0, "")
	awaitExit(t, "produce broken"+brokers, 0, "")
	c.Stop(1, 2, 3)
	for i, n := range c.Nodes() {
		must(t, os.RemoveAll(filepath.Join(n.Data, "broken-0")))
		n.Flags = []string{"--http", probes[i]}
	}
	node.StartAll(c.Nodes()...)
	succeeds := func(url string) bool {
		r, err := http.Get(url)
		must(t, err)
		r.Body.Close()
		return r.StatusCode == http.StatusOK
	}
	isTolerant := func(address string) bool {
		return succeeds("http://"+address+"/ready/in-sync") && !succeeds("http://"+address+"/ready")
	}
	for deadline := time.Now().Add(2 * time.Minute); !slices.ContainsFunc(probes, isTolerant); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no node with the offline replica is ready")
		}
	}
}

func TestDisabledConsoleNamesItsSetting(t *testing.T) {
	t.Parallel()
	n, address := node.New(t, "http.api.enable=false"), node.FreeAddr(t)
	n.Flags = []string{"--http", address}
	n.Again()
	r, err := http.Get("http://" + address + "/console")
	must(t, err)
	defer r.Body.Close()
	if body, _ := io.ReadAll(r.Body); r.StatusCode != http.StatusNotFound || !strings.Contains(string(body), "http.api.enable=true") {
		t.Errorf("%s: %s", r.Status, body)
	}
}
