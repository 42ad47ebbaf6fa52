//go:build integration

package logs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The follower starts while the hung leader is still listed, so it creates an empty log in order to fetch.
func TestLogThatIsMissingEverywhereIsAwaited(t *testing.T) {
	t.Parallel()
	c := startWithOneController(t, 3, "node.health.enable=false", "broker.session.timeout.ms=120000")
	leader, follower, cli := c.Node(2), c.Node(3), c.Node(1).CLI()
	cli.Run("topic create letters -p 1 -r 2 -c min.insync.replicas=1")
	cli.Run("partition move letters -p 0 --to 2,3 --yes")
	cli.WithInput(letters).Run("produce letters")
	follower.Stop()
	leader.Pause()
	restoreLeader, restoreFollower := moveAway(t, leader, "letters-0"), moveAway(t, follower, "letters-0")
	follower.Again()
	if _, err := os.Stat(filepath.Join(follower.Data, "letters-0")); err != nil {
		t.Fatalf("the follower has no replacement: %v", err)
	}
	leader.Kill()
	leader.Again()
	status := awaitOutput(t, cli, "cluster status", "missing or empty on every replica; stop nodes 2, 3", "it has the best log", "all is well")
	if !strings.Contains(status, "barnabas partition elect letters -p 0 --unclean") {
		t.Fatalf("the partition does not wait:\n%s", status)
	}
	c.Stop(2, 3)
	restoreLeader()
	restoreFollower()
	c.Launch()
	awaitOutput(t, cli, "consume letters --from-beginning", letters)
}
