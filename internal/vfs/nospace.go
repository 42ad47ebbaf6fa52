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
