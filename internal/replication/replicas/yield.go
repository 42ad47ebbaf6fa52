package replicas

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// compactionLeadRatio is how many bytes a cleaner worker must read and write for each byte that is appended to compacted
// logs. Keeping a log at dirty ratio r takes a ratio of 2/r. With less, the log would grow without bound.
const compactionLeadRatio = 8

// backgroundPause returns the longest pause that any disk asks for, because the producers of all disks share the processors.
func (r *Replicas) backgroundPause(worked time.Duration, debt iosched.Debt) (longest time.Duration) {
	for _, d := range r.disks {
		longest = max(longest, d.device.Policy().Pause(worked, debt))
	}
	return longest
}

// requiredCompaction returns how many bytes the appends since startup require the cleaner to read and write.
func (r *Replicas) requiredCompaction() (bytes int64) {
	for _, d := range r.disks {
		bytes += compactionLeadRatio * d.compactedBytes.Load()
	}
	return bytes
}
