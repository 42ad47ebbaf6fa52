package config

import (
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/barnabas-log/barnabas/internal/lib/cgroup"
)

// SystemMemory returns the machine's memory or, if lower, the cgroup limit of a container or systemd unit. It
// returns false if the amount is unknown.
func SystemMemory() (bytes int64, known bool) {
	machine, err := memlimit.FromSystem()
	if err != nil {
		return 0, false
	}
	if group, err := memlimit.FromCgroup(); err == nil { // An error means no limit or no cgroups.
		machine = min(machine, group)
	}
	return int64(min(machine, memoryHigh(os.DirFS("/")))), true
}

// memoryHigh returns the lowest memory.high of the process's cgroup and its ancestors, or the largest number if there is
// none. The kernel slows a process down severely above that limit, and memlimit reads only memory.max.
func memoryHigh(root fs.FS) uint64 {
	lowest := uint64(math.MaxUint64)
	for _, dir := range cgroup.Dirs(root, "memory") {
		text, _ := fs.ReadFile(root, path.Join(dir, "memory.high"))
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
			lowest = min(lowest, limit)
		}
	}
	return lowest
}

// minMemory is the amount assumed if the memory is unknown.
const minMemory = 1 << 30
