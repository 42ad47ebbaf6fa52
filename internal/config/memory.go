package config

import "github.com/KimMachineGun/automemlimit/memlimit"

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
	return int64(machine), true
}

// minMemory is the amount assumed if the memory is unknown.
const minMemory = 1 << 30
