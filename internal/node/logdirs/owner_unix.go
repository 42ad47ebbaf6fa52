//go:build unix

package logdirs

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// ownerAdvice names the owner of a directory's files if that is another user, as with a volume that was prepared for another
// image. The volume itself often belongs to root, so its owner counts only if it has no files yet.
func ownerAdvice(path string) string {
	which := filepath.Join(path, "meta.properties")
	info, err := os.Stat(which)
	for err != nil && filepath.Dir(which) != which { // The directory is new or has yet to be created, or its parent hides it.
		which = filepath.Dir(which)
		info, err = os.Stat(which)
	}
	if err != nil {
		return ""
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) == os.Geteuid() {
		return ""
	}
	if which == filepath.Clean(path) {
		which = "it"
	}
	return fmt.Sprintf(` (%s belongs to user %d, and this process runs as user %d; in a compose file, set user: "%[2]d")`, which, stat.Uid, os.Geteuid())
}
