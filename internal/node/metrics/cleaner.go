package metrics

import (
	"time"
)

func cleanerMetrics() []metric {
	return []metric{
		{"replicas_cleaner_busy_threads", gauge, "Compaction passes in progress. If it always equals log.cleaner.threads, raise that or log.cleaner.io.max.bytes.per.second.", nil},
		{"replicas_cleaner_moved_bytes_total", counter, "Bytes read or written by compaction, including passes in progress. If it does not rise while threads are busy, log.cleaner.io.max.bytes.per.second is too low or the disk hangs.", nil},
		{"replicas_cleaner_passes_total", counter, "Successful compaction passes. If it stays 0 while compacted topics grow, check replicas_cleaner_failed_passes_total and log.cleaner.enable.", nil},
		{"replicas_cleaner_failed_passes_total", counter, "Failed compaction passes. If it rises, the log names the partition and the error.", nil},
		{"replicas_cleaner_seconds_total", counter, "Time spent compacting, summed over all threads. If the rate equals log.cleaner.threads, the cleaner is saturated: raise that or log.cleaner.io.max.bytes.per.second.", nil},
		{"replicas_cleaner_read_bytes_total", counter, "Bytes read by compaction. If it far exceeds what is produced to compacted topics, raise log.cleaner.dedupe.buffer.size or min.cleanable.dirty.ratio.", nil},
		{"replicas_cleaner_written_bytes_total", counter, "Bytes written by compaction. If it is close to the bytes read, there was little to remove: raise min.cleanable.dirty.ratio.", nil},
		{"replicas_cleaner_freed_bytes_total", counter, "Bytes freed by compaction. If it is small compared with the bytes read, keys rarely repeat or min.cleanable.dirty.ratio is too low.", nil},
		{"replicas_cleaner_read_records_total", counter, "Records examined by compaction. If it is many times the records produced, raise log.cleaner.dedupe.buffer.size or min.cleanable.dirty.ratio.", nil},
		{"replicas_cleaner_removed_records_total", counter, "Records removed by compaction. If many are examined and none removed, keys do not repeat, and cleanup.policy=delete may fit better.", nil},
		{"replicas_cleaner_map_used_ratio", gauge, "Utilization of the offset map in the last compaction pass. At 1, one pass cannot hold all keys of a log: raise log.cleaner.dedupe.buffer.size.", nil},
		{"replicas_cleaner_dirty_ratio", gauge, "Highest dirty ratio of any compacted log. If it is far above min.cleanable.dirty.ratio, compaction is too slow or a log is uncleanable.", nil},
		{"replicas_cleaner_delay_seconds", gauge, "Longest time by which a compaction is overdue under max.compaction.lag.ms. If it stays above 0, raise log.cleaner.threads.", nil},
		{"replicas_cleaner_uncleanable_partitions", gauge, "Partitions that cannot be compacted and therefore keep growing. The log names them and the error; fix the cause, then change the topic's configuration or restart the node.", nil},
		{"replicas_cleaner_idle_seconds", gauge, "Time since the log cleaner last looked for work. If it is long, all cleaner threads are busy, or log.cleaner.backoff.ms is high.", nil},
	}
}

func (c *scrape) collectCleaner(s sink) {
	st := c.Replicas.CleanerStats()
	s.gauge("replicas_cleaner_busy_threads", st.Busy.Load())
	s.counter("replicas_cleaner_moved_bytes_total", st.BytesMoved.Load())
	s.counter("replicas_cleaner_passes_total", st.Passes.Load())
	s.counter("replicas_cleaner_failed_passes_total", st.Failed.Load())
	s.send("replicas_cleaner_seconds_total", float64(st.Nanos.Load())/1e9)
	s.counter("replicas_cleaner_read_bytes_total", st.BytesRead.Load())
	s.counter("replicas_cleaner_written_bytes_total", st.BytesWritten.Load())
	s.counter("replicas_cleaner_freed_bytes_total", st.BytesFreed.Load())
	s.counter("replicas_cleaner_read_records_total", st.RecordsRead.Load())
	s.counter("replicas_cleaner_removed_records_total", st.RecordsRemoved.Load())
	s.send("replicas_cleaner_map_used_ratio", float64(st.MapPercent.Load())/100)
	s.send("replicas_cleaner_dirty_ratio", float64(st.DirtyPercent.Load())/100)
	s.send("replicas_cleaner_delay_seconds", float64(st.DelayMillis.Load())/1000)
	s.gauge("replicas_cleaner_uncleanable_partitions", st.Uncleanable.Load())
	idle := 0.0
	if at := st.LastScanNanos.Load(); at > 0 {
		idle = max(0, c.now().Sub(time.Unix(0, at)).Seconds())
	}
	s.send("replicas_cleaner_idle_seconds", idle)
}
