//go:build unix

package commitlog

import (
	"math"
	"syscall"
)

// descriptorLimit returns the process's limit on open file descriptors.
func descriptorLimit() int {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return math.MaxInt
	}
	return int(min(uint64(r.Cur), math.MaxInt))
}
