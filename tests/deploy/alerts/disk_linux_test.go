//go:build integration

package alerts

import (
	"context"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// mountTmpfs returns an empty file system, so that the disk alerts do not depend on how full the test machine is.
func mountTmpfs(t *testing.T) string {
	return node.MountTmpfs(t, t.TempDir(), "200m")
}

// faultyDisk is a FUSE file system whose fsync can be slow, hang or fail.
type faultyDisk struct {
	dir                   string
	slow, hanging, broken atomic.Bool
}

func mountFaulty(t *testing.T) *faultyDisk {
	if _, err := os.Stat("/dev/fuse"); err != nil {
		node.Missing(t, "/dev/fuse")
	}
	root, err := fs.NewLoopbackRoot(mountTmpfs(t))
	must(t, err)
	d := &faultyDisk{dir: t.TempDir()}
	_, err = fs.Mount(d.dir, &faultyInode{root.(*fs.LoopbackNode), d}, &fs.Options{MountOptions: fuse.MountOptions{DirectMount: true, FsName: "faulty"}})
	must(t, err)
	node.KeepFuse(t)
	node.UnmountAfterTest(t, d.dir)
	return d
}

type faultyInode struct {
	*fs.LoopbackNode
	disk *faultyDisk
}

func (n *faultyInode) WrapChild(_ context.Context, child fs.InodeEmbedder) fs.InodeEmbedder {
	return &faultyInode{child.(*fs.LoopbackNode), n.disk}
}

// Fsync has nothing to write, because the files are in memory.
func (n *faultyInode) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	if n.disk.slow.Load() {
		time.Sleep(1200 * time.Millisecond)
	}
	for n.disk.hanging.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	if n.disk.broken.Load() {
		return syscall.EIO
	}
	return 0
}
