package vfs

import (
	"errors"
	"syscall"
)

// IsNoSpace reports whether err says that the file system is full (ENOSPC) or that a disk quota
// is exhausted (EDQUOT). Both clear once space is freed, so neither is a disk failure.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsOutOfResources reports whether err means that the process is out of file descriptors or memory. Such errors are
// transient and do not indicate a disk failure.
func IsOutOfResources(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}
