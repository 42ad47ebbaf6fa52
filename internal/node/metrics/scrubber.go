package metrics

import (
	"github.com/barnabas-log/barnabas/model"
)

func scrubMetrics() []metric {
	return []metric{
		{"replicas_damaged_partitions", gauge, "Replicas on this node with corrupt or missing records that are not yet repaired. If it stays above 0 for more than a few minutes, no other replica has the records; the log names the offsets and what to do.", nil},
		{"replicas_damaged_ranges_found_total", counter, "Damaged offset ranges and indexes that reads or the scrubber have found. If it rises: check the disk, even if every repair succeeds.", nil},
		{"replicas_repairs_total", counter, "Damaged replicas that were repaired. If it lags behind replicas_damaged_ranges_found_total, check replicas_damaged_partitions.", nil},
		{"replicas_scrubbed_bytes_total", counter, "Bytes verified by periodic scrubbing. If it does not rise for longer than log.scrub.interval.ms, log.scrub.bytes.per.second is 0.", nil},
		{"replicas_scrub_passes_total", counter, "Completed scrub passes over all logs of this node. If a pass takes longer than log.scrub.interval.ms, raise log.scrub.bytes.per.second.", nil},
		{"replicas_stale_rebuilds_total", counter, "Replicas that were rebuilt from the leader because they had missed tombstones. If it rises without long downtime, raise delete.retention.ms.", nil},
	}
}

func (c *scrape) collectScrubber(s sink) {
	r := c.Replicas
	damaged := map[model.Partition]bool{}
	for _, d := range r.Damage() {
		damaged[d.Partition] = true
	}
	stats := r.ScrubStats()
	s.gauge("replicas_damaged_partitions", int64(len(damaged)))
	s.counter("replicas_damaged_ranges_found_total", stats.Found.Load())
	s.counter("replicas_repairs_total", stats.Repaired.Load())
	s.counter("replicas_scrubbed_bytes_total", stats.Bytes.Load())
	s.counter("replicas_scrub_passes_total", stats.Passes.Load())
	s.counter("replicas_stale_rebuilds_total", stats.Rebuilt.Load())
}
