//go:build integration

package packages

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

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
