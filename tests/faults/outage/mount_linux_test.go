//go:build integration

package outage

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// A container gets new bind mounts at each start, which leave the page cache alone. A volume that was detached has lost it.
func TestKilledNodeIsTrustedUntilItsVolumeIsDetached(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	dir := t.TempDir()
	image, volume := filepath.Join(dir, "image"), filepath.Join(dir, "volume")
	must := func(command ...string) {
		t.Helper()
		if out, err := exec.Command(node.Tool(t, command[0]), command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", command, err, out)
		}
	}
	attach := func() { must("mount", "-o", "loop", image, volume) }
	must("mkdir", volume)
	must("mkfs.ext4", "-q", "-I", "256", image, "1G")
	attach()
	t.Cleanup(func() { _ = syscall.Unmount(volume, syscall.MNT_DETACH) })
	must("mkdir", filepath.Join(volume, "data"))
	bind := func(n *node.Node) { must("mount", "--bind", filepath.Join(volume, "data"), n.Data) }

	l := newLetters(t, "-c min.insync.replicas=2", func(leader *node.Node) {
		if err := os.MkdirAll(leader.Data, 0o755); err != nil {
			t.Fatal(err)
		}
		bind(leader)
		t.Cleanup(func() { _ = syscall.Unmount(leader.Data, syscall.MNT_DETACH) })
	})
	t.Cleanup(l.leader.Stop) // Before its directory is unmounted.
	l.second.Stop()
	l.leader.Kill()
	must("umount", l.leader.Data)
	bind(l.leader)
	node.StartAll(l.leader, l.lagging)
	l.requireRecords("abc")

	l.lagging.Stop() // It is complete now, and takes the second replica's place.
	l.leader.Kill()
	must("umount", l.leader.Data, volume)
	attach()
	bind(l.leader)
	node.StartAll(l.leader, l.second)
	eventually(t, l.voter, "cluster status", containing("reads only: the best live replica lost power; waiting for node 4"))
	l.lagging.Again()
	l.requireRecords("abcz")
}
