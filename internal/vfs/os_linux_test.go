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

// A file system has an identity only if a rollback would change it.
func TestMountIdentity(t *testing.T) {
	const all, zfs = unix.STATX_BTIME | unix.STATX_MNT_ID_UNIQUE, 0x2fc12fc1
	identity := func(kind, mask uint32, mount uint64, subvolume int32) string {
		return mountIdentity(kind, unix.Fsid{Val: [2]int32{1, subvolume}}, &unix.Statx_t{Mask: mask, Mnt_id: mount})
	}
	for _, kind := range []uint32{zfs, unix.OVERLAYFS_SUPER_MAGIC, unix.NFS_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, 1} {
		if got := identity(kind, all, 1, 1); got != "" {
			t.Errorf("%#x has the identity %q", kind, got)
		}
	}
	for _, kind := range []uint32{unix.EXT4_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.BTRFS_SUPER_MAGIC} {
		if identity(kind, all, 1, 1) == identity(kind, all, 2, 1) {
			t.Errorf("%#x keeps its identity when it is mounted again", kind)
		}
		if identity(kind, unix.STATX_BTIME, 1, 1) != "" || identity(kind, unix.STATX_MNT_ID_UNIQUE, 1, 1) != "" {
			t.Errorf("%#x has an identity without a unique mount id or without birth times", kind)
		}
	}
	if identity(unix.BTRFS_SUPER_MAGIC, all, 1, 256) == identity(unix.BTRFS_SUPER_MAGIC, all, 1, 257) {
		t.Error("a Btrfs snapshot has the identity of its origin")
	}
}
