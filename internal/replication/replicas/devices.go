package replicas

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// coldCacheShare is the inverse of the part of the node's memory that records which were read from its disks may fill. Within
// it, consumers that replay a topic at about the same time share their reads.
const coldCacheShare = 4

// newDevices returns the device of each directory. Directories on the same file system share one, and with it a scheduler.
func (r *Replicas) newDevices(dirs []*datadir.Dir) []*device.Device {
	devices, byID := make([]*device.Device, len(dirs)), map[uint64]*device.Device{}
	coldBytes := r.opts.Config.MemoryBytes() / coldCacheShare / int64(max(len(dirs), 1))
	for i, d := range dirs {
		info, _ := d.FS().Stat(d.Path()) // A directory on an unknown device gets a scheduler of its own.
		if devices[i] = byID[info.Device]; devices[i] == nil || info.Device == 0 {
			devices[i] = device.New(device.Options{ColdBytes: coldBytes, WritebackTarget: d.Capabilities().WritebackTarget, Start: r.tasks.start, Now: r.opts.Now})
			byID[info.Device] = devices[i]
		}
	}
	return devices
}

// sameFileSystem returns the disks that share their space with d, including d.
func (d *logDir) sameFileSystem() []*logDir {
	return slices.DeleteFunc(slices.Clone(d.owner.disks), func(o *logDir) bool { return o.device != d.device })
}

// YieldTime returns how much longer replicas that catch up should hold back for the producers on any disk of this broker.
func (r *Replicas) YieldTime() time.Duration { return r.busiestPolicy().CatchUpYieldsFor() }

func (r *Replicas) busiestPolicy() (busiest iosched.Policy) {
	for _, d := range r.disks {
		if p := d.device.Policy(); p.CatchUpYieldsFor() >= busiest.CatchUpYieldsFor() {
			busiest = p
		}
	}
	return busiest
}

// DiskIO is what the scheduler of one disk has counted.
type DiskIO struct {
	// Path is the first data directory on the disk.
	Path  string
	Stats device.Stats
	// Window is how many bytes the disk is currently given at a time.
	Window int64
}

// DiskIO returns the counters of each disk.
func (r *Replicas) DiskIO() (all []DiskIO) {
	seen := map[*device.Device]bool{}
	for _, d := range r.disks {
		if !seen[d.device] {
			seen[d.device] = true
			all = append(all, DiskIO{d.dir.Path(), d.device.Stats(), d.device.Policy().Window()})
		}
	}
	return all
}
