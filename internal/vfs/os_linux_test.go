package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Network file systems report usage in small blocks and a much larger I/O size.
func TestBlockSizePrefersFragmentSize(t *testing.T) {
	for _, st := range []unix.Statfs_t{{Bsize: 1 << 20, Frsize: 4096}, {Bsize: 4096}} {
		if got := blockSize(&st); got != 4096 {
			t.Fatalf("%d for %+v", got, st)
		}
	}
}

// syncfs is used only on file systems where it is known to work.
func TestSyncfsIsUsedOnlyWhereKnownToWork(t *testing.T) {
	f := func(kind uint32, want bool) {
		t.Helper()
		if got := syncsAll(kind); got != want {
			t.Fatalf("%#x: %v", kind, got)
		}
	}
	f(unix.EXT4_SUPER_MAGIC, true)
	f(unix.BTRFS_SUPER_MAGIC, true)
	f(unix.FUSE_SUPER_MAGIC, false)
	f(unix.NFS_SUPER_MAGIC, false)
	f(unix.V9FS_MAGIC, false)
	f(unix.OVERLAYFS_SUPER_MAGIC, false)
}
