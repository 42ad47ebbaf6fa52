package vfs

import (
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// PageCache implements FS. It combines the kernel's boot id with the identity of the mounted file system.
func (OS) PageCache(name string) uint64 {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	var st unix.Statx_t
	if err != nil || ignoringEINTR(func() error { return unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_MNT_ID_UNIQUE, &st) }) != nil {
		return 0
	}
	sum := fnv.New64a()
	switch superblock := superblockID(st.Dev_major, st.Dev_minor); {
	case superblock != 0:
		fmt.Fprint(sum, string(boot), "superblock", superblock)
	case st.Mask&unix.STATX_MNT_ID_UNIQUE != 0: // Since Linux 6.8. The older mount ids are reused.
		fmt.Fprint(sum, string(boot), "mount", st.Mnt_id)
	default:
		return 0
	}
	return sum.Sum64()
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
