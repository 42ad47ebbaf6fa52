//go:build unix

package clientconfig

import (
	"io/fs"
	"os"
	"syscall"
)

func copyOwner(from fs.FileInfo, to *os.File) error {
	owner := from.Sys().(*syscall.Stat_t)
	return to.Chown(int(owner.Uid), int(owner.Gid))
}
