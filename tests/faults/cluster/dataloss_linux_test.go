//go:build integration

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// dataLossFaults take synced records away from a node while it is down.
func dataLossFaults() []fault {
	leader := (*injector).leader
	return []fault{
		{name: "a leader's segments are shortened", three: 1, target: leader, inject: (*injector).killAndShorten},
		{name: "all are killed and a leader's segments are shortened", three: 1, target: leader, inject: (*injector).killAllAndShorten, blocksWrites: true},
		{name: "bits flip in a leader's logs", three: 1, target: leader, inject: (*injector).stopAndFlipBits, repair: (*injector).startAndAwaitRepair},
		{name: "a leader's disk is wiped", three: 1, five: 1, target: leader, inject: (*injector).wipe},
		{name: "all are killed and a leader is restored from a backup", three: 1, target: leader, inject: (*injector).killAllAndRestore, blocksWrites: true},
	}
}

func (c *injector) killAll() {
	for _, id := range c.shuffledIDs() {
		c.kill(id)
	}
}

func (c *injector) killAndShorten(id int) {
	c.kill(id)
	c.shortenSegments(id)
}

func (c *injector) killAllAndShorten(id int) {
	c.killAll()
	c.shortenSegments(id)
}

// shortenSegments cuts the last segment of each partition in half.
func (c *injector) shortenSegments(id int) {
	dirs, err := filepath.Glob(filepath.Join(c.Node(id).Data, "*-[0-9]"))
	c.must(err)
	for _, dir := range dirs {
		segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
		c.must(err)
		if len(segments) == 0 || strings.Contains(dir, "__cluster_metadata") {
			continue
		}
		last := segments[len(segments)-1]
		info, err := os.Stat(last)
		c.must(err)
		c.must(os.Truncate(last, info.Size()/2))
	}
}

func (c *injector) wipe(id int) {
	c.kill(id)
	c.must(os.RemoveAll(c.Node(id).Data))
}

func (c *injector) killAllAndRestore(id int) {
	data := c.Node(id).Data
	c.stop(id)
	c.must(os.CopyFS(data+".backup", os.DirFS(data)))
	c.Launch(id)
	c.ledger.AwaitInSync("after the backup")
	c.ledger.GoesOn("after the backup")
	c.killAll()
	c.must(os.RemoveAll(data))
	c.must(os.Rename(data+".backup", data))
}

// TestUncleanElectionByCommand follows an operator whose only complete replica is down.
func TestUncleanElectionByCommand(t *testing.T) {
	t.Parallel()
	first := node.Start(t, "auto.leader.rebalance.enable=false")
	stale := node.Start(t, "node.id=2", "process.roles=broker", "cluster.join="+first.Addr)
	complete := node.Start(t, "node.id=3", "process.roles=broker", "cluster.join="+first.Addr)
	cli := first.CLI()
	eventually := func(what string, get func() string, want ...string) {
		t.Helper()
		for end := time.Now().Add(waitTimeout); ; time.Sleep(300 * time.Millisecond) {
			got, missing := get(), ""
			for _, w := range want {
				if !strings.Contains(got, w) {
					missing = w
				}
			}
			if missing == "" {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%s lacks %q:\n%s", what, missing, got)
			}
		}
	}
	prints := func(line string, want ...string) {
		t.Helper()
		eventually(line, func() string { out, err := cli.Try(line); return fmt.Sprint(out, err) }, want...)
	}

	cli.Run("cluster drain 1")
	cli.Run("topic create letters -r 2 -c min.insync.replicas=1")
	cli.WithInput("a\nb\n").Run("produce letters")
	stale.Stop()
	cli.WithInput("c\nd\ne\n").Run("produce letters")
	complete.Stop()
	stale.Again()

	prints("cluster status", "1 partition without a leader", "partition elect --unclean")
	prints("partition elect --unclean --dry-run", "none", "node 2: 2", "node 3: unavailable")
	prints("partition elect letters -p 7", "topic letters has no partition 7")
	prints("partition elect letters --unclean --json", "warning: an unclean election of 1 partition", `"leader":2`)
	prints("partition elect --unclean", "no partition needs an election")
	cli.WithInput("f\n").Run("produce letters")

	complete.Again()
	eventually("the log of node 3", complete.Log, "truncated committed records after an unclean leader election", "from=2 to=5")
	if got := cli.Run("consume letters --from-beginning -n 3"); got != "a\nb\nf\n" {
		t.Errorf("the topic holds %q", got)
	}
}
