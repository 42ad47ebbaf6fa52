package simulation

import (
	"sync"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	volumeBytes        = 1 << 30
	volumeLimitPercent = 50
)

// volumes makes each log directory of a node look like a file system of its own. Only the audited topic's segments and
// imaginary other files take space, so that a test decides exactly when log.retention.disk.percent is exceeded.
type volumes struct {
	vfs.FS
	disk       *vfs.Mem
	otherBytes *sync.Map // By log directory.
	isSingle   bool
}

// Capabilities lacks SyncsFS for several directories, because a sync of the whole simulated disk would cover the others too.
func (v volumes) Capabilities(dir string) vfs.Capabilities {
	c := v.FS.Capabilities(dir)
	c.SyncsFS = v.isSingle
	return c
}

func (v volumes) DiskUsage(dir string) (vfs.Usage, error) {
	used := int64(volumeBytes / 100)
	if other, ok := v.otherBytes.Load(dir); ok {
		used = other.(int64) + segmentBytesIn(v.disk, dir)
	}
	return vfs.Usage{Total: volumeBytes, Used: used, Free: volumeBytes - used}, nil
}

func segmentBytesIn(disk *vfs.Mem, dir string) (n int64) {
	for _, segment := range segmentsAt(disk, dir) {
		n += int64(len(segment))
	}
	return n
}

// leaveRoom fills the volumes of node i with other files, until the given number of bytes is left below the limit.
func (s *combinationRun) leaveRoom(i int, bytes int64) {
	for _, dir := range s.dirs {
		s.otherBytes[i].Store(dir, volumeBytes*volumeLimitPercent/100-segmentBytesIn(s.nodes[i].disk, dir)-bytes)
	}
}
