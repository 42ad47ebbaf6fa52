//go:build integration

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestOfflineCommandsOfRootKeepTheOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		node.Missing(t, "root")
	}
	n, parent := node.Start(t), t.TempDir()
	for range 3 {
		awaitExit(t, "produce letters -b "+n.Addr, 0, "")
	}
	n.Stop()
	dir := filepath.Join(n.Data, "letters-0")
	segment := filepath.Join(dir, "00000000000000000000.log")
	content, err := os.ReadFile(segment)
	must(t, err)
	must(t, os.WriteFile(segment, []byte(strings.Replace(string(content), "hello", "jello", 1)), 0o600))
	must(t, os.RemoveAll(filepath.Join(n.Data, ".lock")))
	node.RunTool(t, "chown", "-R", "900:901", n.Data, parent)

	awaitExit(t, "log repair --discard "+dir, 0, "")
	awaitExit(t, "format --cluster-id m4OsqrLNQPipuftE7E4UOA --standalone --data-dir "+filepath.Join(parent, "a", "b"), 0, "")
	if others := node.RunTool(t, "find", n.Data, parent, "!", "-uid", "900", "-o", "!", "-gid", "901"); others != "" {
		t.Errorf("these files have another owner:\n%s", others)
	}
}

func TestOwnerOfTheFilesIsNamedOnAVolumeOfRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		node.Missing(t, "root")
	}
	n := node.Start(t)
	n.Stop()
	node.RunTool(t, "chown", "-R", "65532", n.Data)
	must(t, os.Chown(n.Data, 0, 0))
	parent := t.TempDir() // The other user must reach the program and the volume.
	program, volume := filepath.Join(parent, "barnabas"), filepath.Join(parent, "data")
	node.RunTool(t, "cp", node.Binary(t), program)
	must(t, os.Rename(n.Data, volume))
	node.RunTool(t, "chmod", "755", filepath.Dir(parent), parent, program, volume)
	cmd := exec.CommandContext(t.Context(), program, "serve", "--data-dir", volume, "--listen", "127.0.0.1:0")
	cmd.Dir, cmd.SysProcAttr = parent, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), `set user: "65532"`) {
		t.Errorf("%v: %s", err, out)
	}
}

func TestTopicBelowItsMinimumIsExplained(t *testing.T) {
	t.Parallel()
	c := node.NewCluster(t)
	c.Grow(3)
	brokers := " -b " + c.Node(1).Addr
	awaitExit(t, "cluster health"+brokers, 0, "3 nodes")
	awaitExit(t, "topic create letters -r 3"+brokers, 0, "")
	awaitExit(t, "topic alter letters -c min.insync.replicas=3"+brokers, 0, "")
	c.Node(3).Kill()
	awaitExit(t, "doctor"+brokers, 1, "rejects acks=all in partitions below min.insync.replicas (letters)")
	awaitExit(t, "produce letters --timeout 3s"+brokers, 1, "cannot write to letters-0 yet, retrying for up to 3s: NOT_ENOUGH_REPLICAS")
	if log := c.Node(1).Log() + c.Node(2).Log() + c.Node(3).Log(); !strings.Contains(log, "min.insync.replicas from=(default) to=3") {
		t.Errorf("the nodes have logged:\n%s", log)
	}
}
