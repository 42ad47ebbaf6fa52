package vfs

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const zfsMagic = 0x2fc12fc1

// Capabilities implements FS.
func (OS) Capabilities(dir string) Capabilities {
	var fs unix.Statfs_t
	var st unix.Stat_t
	if systemCall("statfs", dir, func() error { return unix.Statfs(dir, &fs) }) != nil ||
		systemCall("stat", dir, func() error { return unix.Stat(dir, &st) }) != nil {
		return Capabilities{}
	}
	c := capabilitiesOf(uint32(fs.Type), thisKernel())
	c.PageCache, c.Unwritten = pageCacheID(dir, &fs), dirtyPages{}
	if micros, known := deviceSetting(&st, "queue/wbt_lat_usec"); micros > 0 {
		c.WritebackTarget = time.Duration(micros) * time.Microsecond
	} else if known {
		c.WritebackTarget = -1
	}
	return c
}

// capabilitiesOf returns the capabilities that follow from the type of a file system.
func capabilitiesOf(kind uint32, k kernel) Capabilities {
	onDevice := func(name string) Capabilities {
		return Capabilities{FileSystem: name, SeesCache: k.mincore, WritesRanges: true, SyncsFS: k.syncfsReportsErrors}
	}
	switch kind {
	case unix.EXT4_SUPER_MAGIC:
		return onDevice("ext4")
	case unix.XFS_SUPER_MAGIC:
		return onDevice("xfs")
	case unix.BTRFS_SUPER_MAGIC:
		return onDevice("btrfs")
	case unix.F2FS_SUPER_MAGIC:
		return onDevice("f2fs")
	case unix.TMPFS_MAGIC:
		return Capabilities{FileSystem: "tmpfs", SeesCache: k.mincore}
	case unix.OVERLAYFS_SUPER_MAGIC:
		// The pages belong to the file in the upper layer. A mapping reaches that file, but sync_file_range does not, and
		// syncfs misses its write errors.
		return Capabilities{FileSystem: "overlay", SeesCache: k.mincore}
	case zfsMagic: // It has a cache of its own, in which the kernel finds no pages to report or to write.
		return Capabilities{FileSystem: "zfs"}
	}
	return Capabilities{} // FUSE, for one, returns success from syncfs without forwarding the call.
}

// deviceSetting returns a number from the sysfs directory of the block device that holds a file.
func deviceSetting(file *unix.Stat_t, name string) (value int, known bool) {
	device := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(uint64(file.Dev)), unix.Minor(uint64(file.Dev)))
	text, err := os.ReadFile(device + name)
	if err != nil { // A partition has the settings of its disk.
		text, _ = os.ReadFile(device + "../" + name)
	}
	value, err = strconv.Atoi(strings.TrimSpace(string(text)))
	return value, err == nil
}

// dirtyPages measures the unwritten data of the whole machine. Linux has the figure for one device only in debugfs.
type dirtyPages struct{}

func (dirtyPages) Bytes() int64 {
	text, _ := os.ReadFile("/proc/meminfo")
	return unwrittenBytes(string(text))
}

func unwrittenBytes(meminfo string) (bytes int64) {
	for line := range strings.Lines(meminfo) {
		if name, value, _ := strings.Cut(line, ":"); name == "Dirty" || name == "Writeback" {
			kib, _ := strconv.ParseInt(strings.Trim(value, " kB\n"), 10, 64)
			bytes += kib << 10
		}
	}
	return bytes
}
