//go:build unix

package servecmd

import (
	"fmt"
	"os"
	"syscall"
)

// rootWarnings names the private directories of other users in which root is about to create files.
func rootWarnings(dirs []string) (warnings []string) {
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		if err != nil || os.Geteuid() != 0 || info.Mode()&0o002 != 0 {
			continue
		}
		if owner := info.Sys().(*syscall.Stat_t).Uid; owner != 0 {
			warnings = append(warnings, fmt.Sprintf("running as root in %s, which belongs to user %d: that user cannot start the node again until it owns the new files (chown -R)", dir, owner))
		}
	}
	return warnings
}
