package vfs

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// pageCacheID returns [Capabilities.PageCache]. It combines the kernel's boot id with the identity of the mounted file system.
func pageCacheID(dir string, fs *unix.Statfs_t) uint64 {
	var file unix.Statx_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	err = errors.Join(err, systemCall("statx", dir, func() error {
		return unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE|unix.STATX_BTIME, &file)
	}))
	if err != nil {
		return 0
	}
	id := mountIdentity(uint32(fs.Type), fs.Fsid, &file)
	if id == "" {
		return 0
	}
	sum := fnv.New64a()
	fmt.Fprint(sum, string(boot), id)
	return sum.Sum64()
}

// mountIdentity returns a text that changes if a file's file system is mounted again or rolled back. It returns "" unless
// the type of file system is known to guarantee that. ZFS rolls a mounted dataset back in place, and NFS, FUSE and overlays
// hide what happens to the storage below them.
func mountIdentity(kind uint32, fsid unix.Fsid, file *unix.Statx_t) string {
	if file.Mask&unix.STATX_BTIME == 0 { // A restored file that reuses an inode number would look like the original.
		return ""
	}
	var subvolume string
	switch kind {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC: // These have no snapshots of their own.
		if id := superblockID(file.Dev_major, file.Dev_minor); id != 0 {
			return fmt.Sprint("superblock", id)
		}
	case unix.BTRFS_SUPER_MAGIC:
		// A snapshot has the same mount, inode numbers and birth times, but it is another subvolume. The fsid includes the
		// subvolume's id. The device number is no substitute, because that of a deleted subvolume is reused.
		subvolume = fmt.Sprint(fsid.Val)
	default:
		return ""
	}
	if file.Mask&unix.STATX_MNT_ID_UNIQUE == 0 { // Before Linux 6.8, mount ids are reused.
		return ""
	}
	return fmt.Sprint("mount", file.Mnt_id, subvolume)
}

// superblockID identifies one period in which a device is mounted, or returns 0. A mount id is no substitute, because each
// start of a container creates new bind mounts of the same superblock.
//
// These file systems have a directory in sysfs for as long as the superblock exists, and sysfs does not reuse inode numbers.
func superblockID(major, minor uint32) uint64 {
	device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", major, minor))
	if err != nil {
		return 0
	}
	for _, kind := range [...]string{"ext4", "xfs", "f2fs"} {
		if id, err := inode(filepath.Join("/sys/fs", kind, filepath.Base(device))); err == nil {
			return id
		}
	}
	return 0
}
