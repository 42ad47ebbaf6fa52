//go:build unix

package logdirs

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// ownerAdvice names the owner of a directory if that is another user, as with a volume that was prepared for another image.
func ownerAdvice(path string) string {
	info, err := os.Stat(path)
	which := "it"
	for err != nil && filepath.Dir(path) != path { // The directory has yet to be created, or its parent hides it.
		path = filepath.Dir(path)
		which = path
		info, err = os.Stat(path)
	}
	if err != nil {
		return ""
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) == os.Geteuid() {
		return ""
	}
	return fmt.Sprintf(` (%s belongs to user %d, and this process runs as user %d; in a compose file, set user: "%[2]d")`, which, stat.Uid, os.Geteuid())
}
