package vfs

import (
	"io/fs"
	"syscall"
)

// Fault is what an error says about a disk. The faults are declared in the order of their severity.
type Fault int8

const (
	// Inconclusive errors, such as a missing file, may concern one file or the whole disk. Nil is inconclusive too.
	Inconclusive Fault = iota
	// DamagedRange means that the stored bytes at one place in one file cannot be read: a sector is bad, or the file system's
	// checksum does not match. It is no evidence about other bytes. It may also be temporary, so it justifies no deletion.
	DamagedRange
	// Transient means that the process is out of file descriptors or memory, and should try again.
	Transient
	// Full means that the file system is full or a quota is exhausted, which clears once space is freed.
	Full
	// FailedDisk means that a write was lost, or that the file system is gone or has become read-only.
	FailedDisk
)

// opRead is the operation that package os names in the error of a read.
const opRead = "read"

// Classify returns what an error means, from its operation and its errno. Of joined errors, the most severe counts.
func Classify(err error) Fault { return classify(err, "") }

func classify(err error, op string) (worst Fault) {
	switch e := err.(type) {
	case syscall.Errno:
		return classifyErrno(e, op)
	case *fs.PathError:
		return classify(e.Err, e.Op)
	case interface{ Unwrap() error }:
		return classify(e.Unwrap(), op)
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			worst = max(worst, classify(part, op))
		}
	}
	return worst
}

func classifyErrno(e syscall.Errno, op string) Fault {
	switch e {
	case syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM:
		return Transient
	case syscall.ENOSPC, syscall.EDQUOT:
		return Full
	case syscall.EIO, syscall.EBADMSG:
		if op == opRead {
			return DamagedRange
		}
		return FailedDisk
	case syscall.EROFS, syscall.ENXIO, syscall.ENODEV, syscall.ESTALE, syscall.ENOTCONN:
		return FailedDisk
	}
	return Inconclusive
}

// IsNoSpace reports whether err is classified as [Full].
func IsNoSpace(err error) bool { return Classify(err) == Full }

// IsUnreadable reports whether err is classified as [DamagedRange].
func IsUnreadable(err error) bool { return Classify(err) == DamagedRange }
