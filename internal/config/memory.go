package config

import (
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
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
	for _, dir := range cgroupDirs(root) {
		text, _ := fs.ReadFile(root, path.Join(".", dir, "memory.high"))
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
			lowest = min(lowest, limit)
		}
	}
	return lowest
}

// cgroupDirs returns the directories of the process's version 2 cgroup and of the ancestors that are mounted.
func cgroupDirs(root fs.FS) (dirs []string) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	_, group, _ := strings.Cut("\n"+string(groups), "\n0::")
	group, _, _ = strings.Cut(group, "\n")
	if !path.IsAbs(group) || group != path.Clean(group) { // A cgroup outside the namespace begins with "/..".
		return nil
	}
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	unescape := strings.NewReplacer(`\040`, " ", `\134`, `\`).Replace
	for line := range strings.Lines(string(mounts)) {
		mount, _, isCgroup := strings.Cut(line, " - cgroup2 ")
		fields := strings.Fields(mount)
		if !isCgroup || len(fields) < 5 {
			continue
		}
		mountedGroup, dir := unescape(fields[3]), unescape(fields[4])
		if below, ok := strings.CutPrefix(group+"/", strings.TrimSuffix(mountedGroup, "/")+"/"); ok {
			for name := range strings.SplitSeq(below, "/") {
				dirs, dir = append(dirs, dir), path.Join(dir, name)
			}
		}
	}
	return dirs
}

// minMemory is the amount assumed if the memory is unknown.
const minMemory = 1 << 30
