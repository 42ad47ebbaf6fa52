package vfs

import (
	"cmp"
	"fmt"
	"time"
)

// Capabilities is what is known to work for the files of one directory. That depends on the file system, the kernel and the
// sandbox of the process. The zero value of each field stands for unknown, and selects the safe, slower path.
type Capabilities struct {
	// FileSystem names the type of the file system.
	FileSystem string
	// SeesCache is set if [FileCache.Cached] can tell which pages are cached.
	SeesCache bool
	// WritesRanges is set if [File.WriteOut] starts writes.
	WritesRanges bool
	// SyncsFS is set if [FS.SyncFS] writes everything and reports all errors.
	SyncsFS bool
	// Unwritten tells how much SyncFS may have to write, or is nil.
	Unwritten Gauge
	// PageCache identifies the page cache of the file system, and is 0 if a rollback could go unnoticed. It is the same for all
	// processes, also in containers, until the file system is unmounted or rolled back, or the kernel stops.
	PageCache uint64
	// WritebackTarget is the read latency above which the kernel throttles its writeback to the device. It is negative if
	// the kernel does not throttle.
	WritebackTarget time.Duration
}

// Gauge measures an amount of data that changes.
type Gauge interface {
	// Bytes returns the current amount, or 0 if it is unknown.
	Bytes() int64
}

// String describes the capabilities to an operator.
func (c Capabilities) String() string {
	word := map[bool]string{true: "yes", false: "no"}
	throttling := "unknown"
	if c.WritebackTarget < 0 {
		throttling = "off"
	} else if c.WritebackTarget > 0 {
		throttling = c.WritebackTarget.String()
	}
	return fmt.Sprintf("%s, page cache visible: %s, paced writes: %s, syncfs: %s, rollback detection: %s, writeback throttling: %s",
		cmp.Or(c.FileSystem, "unknown file system"), word[c.SeesCache], word[c.WritesRanges], word[c.SyncsFS], word[c.PageCache != 0], throttling)
}
