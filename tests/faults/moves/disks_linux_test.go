//go:build integration

package moves

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// inOwnNamespaces reruns a test, in parallel with others, where it may mount file systems. It returns true only there.
// Such processes all have the id 1 and so choose the same ports, which is why each needs its own network.
func inOwnNamespaces(t *testing.T) bool {
	t.Parallel()
	if !node.OwnNetwork(t) {
		return false
	}
	loopback, err := netlink.LinkByName("lo")
	must(t, err)
	must(t, netlink.LinkSetUp(loopback))
	return true
}

// disk is a file system on a loop device.
type disk struct {
	t          *testing.T
	image, dir string
}

func newDisk(t *testing.T, kind string) *disk {
	d := &disk{t, filepath.Join(t.TempDir(), "image"), mountPoint(t)}
	runTool(t, "truncate", "--size=512M", d.image)
	runTool(t, "mkfs."+kind, "-q", d.image)
	runTool(t, "mount", "-o", "loop", d.image, d.dir)
	return d
}

// data returns the path of a data directory on the disk.
func (d *disk) data() string { return filepath.Join(d.dir, "data") }

// cutPower discards what an ext4 file system has not written yet, and mounts it again. Kill its node first.
func (d *disk) cutPower() {
	f, err := os.Open(d.dir)
	must(d.t, err)
	must(d.t, errors.Join(node.ShutdownFS(f), f.Close()))
	runTool(d.t, "umount", d.dir)
	runTool(d.t, "mount", "-o", "loop", d.image, d.dir)
}

// snapshot returns a function that makes the disk lose, without a trace, whatever is written from now on.
func (d *disk) snapshot() (rollBack func()) {
	runTool(d.t, "fsfreeze", "--freeze", d.dir)
	defer runTool(d.t, "fsfreeze", "--unfreeze", d.dir)
	runTool(d.t, "cp", d.image, d.image+".old")
	return func() {
		runTool(d.t, "umount", d.dir)
		d.image += ".old"
		runTool(d.t, "mount", "-o", "loop", d.image, d.dir)
	}
}

// addOnSmallDisks adds brokers that each have a file system of their own, and returns the mount points.
func (c *cluster) addOnSmallDisks(brokers int, options ...string) (dirs []string) {
	for range brokers {
		dir := mountPoint(c.t)
		must(c.t, syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=96m"))
		c.add(append([]string{"log.dirs=" + filepath.Join(dir, "data")}, options...)...)
		dirs = append(dirs, dir)
	}
	return dirs
}

// fill writes until one of the file systems is that full.
func (x *topic) fill(dirs []string, percent uint64) {
	isFull := func(dir string) bool {
		var fs syscall.Statfs_t
		must(x.t, syscall.Statfs(dir, &fs))
		return 100*(fs.Blocks-fs.Bfree) >= percent*fs.Blocks
	}
	for !slices.ContainsFunc(dirs, isFull) {
		x.write(len(x.acked), len(x.acked)+1200, kibibyte())
	}
}

// mountPoint returns a directory that is unmounted when the test ends.
func mountPoint(t *testing.T) string {
	dir := t.TempDir()
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

func runTool(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(node.Tool(t, name), args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}
