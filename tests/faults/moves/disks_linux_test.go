//go:build integration

package moves

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// inOwnNamespaces reruns a test, in parallel with others, where it may mount file systems. It returns true only there.
// Such processes all have the id 1 and so choose the same ports, which is why each needs its own network.
func inOwnNamespaces(t *testing.T) bool {
	t.Parallel()
	return node.OwnNetwork(t)
}

const diskSize = "512M"

// addOnSmallDisks adds brokers that each have a file system of their own, and returns the mount points.
func (c *brokers) addOnSmallDisks(count int, options ...string) (dirs []string) {
	for range count {
		dir := node.MountTmpfs(c.t, c.t.TempDir(), "96m")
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
