package metrics

import (
	"path/filepath"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

func replicaMetrics() []metric {
	dir, part := []string{"dir"}, []string{"topic", "partition"}
	return []metric{
		{"replicas_partitions", gauge, "Partitions that this node has. Tens of thousands: each costs memory and files on disk, so let topics have fewer.", nil},
		{"replicas_offline_partitions", gauge, "Partitions that cannot be served. If not 0: a disk failed, or a directory is missing; the log says which.", nil},
		{"replicas_log_bytes", gauge, "Bytes of all logs. Shorten retention.ms or retention.bytes before the disk is full.", nil},
		{"replicas_segments", gauge, "Segments of all logs. Hundreds a partition: raise segment.bytes or segment.ms.", nil},
		{"replicas_producers", gauge, "Producer ids remembered, over all partitions. Many: clients get a new id for each few records, so let them keep their producers.", nil},
		{"replicas_oldest_transaction_seconds", gauge, "Age of the oldest transaction that is open in a partition; 0 if none is. Above transaction.max.timeout.ms and some minutes it hangs, and read_committed readers of that partition with it: barnabas txn find-hanging names it, barnabas txn abort ends it.", nil},
		{"replicas_unsynced_records", gauge, "Records appended and not durable yet. With durability=fsync it is what one sync takes; growing without end the disk is too slow.", nil},
		{"replicas_flush_seconds", secondsHistogram, "Time to sync a group of appends, which every acks=all write waits for. If it is long, use a faster disk or more log directories.", nil},
		{"replicas_flushed_bytes_total", counter, "Bytes made durable. Divided by the number of flushes, how much shares one: little, while flushes are slow, means that producers should send larger batches.", nil},
		{"replicas_flushed_partitions_total", counter, "Partitions that flushes made durable. Divided by the number of flushes, how many share one: hundreds make flushes slow, so use more directories.", nil},
		{"datadir_online", gauge, "1 while a data directory can be used. 0: replace the disk, or correct its mount, and restart.", dir},
		{"datadir_free_bytes", gauge, "Free space of the file system of a data directory. Near 0, produce is rejected: delete, or add space.", dir},
		{"datadir_size_bytes", gauge, "Size of the file system of a data directory. Smaller than the disk: the directory is not where you think, or not mounted.", dir},
		{"datadir_used_ratio", gauge, "How full the file system of a data directory is, from 0 to 1. Above 0.9: shorten retention, set log.retention.disk.percent, or add space.", dir},
		{"datadir_full", gauge, "1 while the disk of a data directory is too full for records. Make space at once.", dir},
		{"datadir_stalled", gauge, "1 while the disk of a data directory does not complete writes. Most other metrics are absent while it hangs: check the device and its mount.", dir},
		{"datadir_partitions", gauge, "Partitions in a data directory, copies on their way there included. Uneven: move some with kafka-reassign-partitions.", dir},
		{"datadir_moving_partitions", gauge, "Partitions that are being copied to a data directory. For long: raise replica.alter.log.dirs.io.max.bytes.per.second.", dir},
		{"datadir_deleted_segments_total", counter, "Segments deleted in a data directory, for whatever reason. Many a second: raise segment.bytes or segment.ms of small topics.", dir},
		{"datadir_deleted_bytes_total", counter, "Bytes of deleted segments in a data directory, for whatever reason. Less than is produced, for longer than retention lasts: the disk fills.", dir},
		{"datadir_percent_limit", gauge, "log.retention.disk.percent, 0 while it is off. Set it where a full disk would be worse than records that go early.", dir},
		{"datadir_percent_deleted_bytes_total", counter, "Bytes deleted because of log.retention.disk.percent. If it grows: topics keep less than their retention says, so add space, or shorten it.", dir},
		{"datadir_percent_stuck", gauge, "1 while a file system is fuller than log.retention.disk.percent and nothing is left to delete. Something else fills it, or compacted topics do: make space.", dir},
		{"partition_log_bytes", gauge, "Bytes of a partition's log. Far more than in others of its topic: its keys are uneven. Shown with metrics.partitions=true.", part},
		{"partition_segments", gauge, "Segments of a partition. Hundreds: raise segment.bytes or segment.ms of its topic. Shown with metrics.partitions=true.", part},
		{"partition_start_offset", gauge, "Log start offset of a partition. If it is past a group's committed offset, that group has lost records to retention. Shown with metrics.partitions=true.", part},
		{"partition_end_offset", gauge, "Log end offset of a partition. Its rate is the records per second. Shown with metrics.partitions=true.", part},
		{"partition_committed_offset", gauge, "High watermark of a partition. If it stays below the log end offset, the disk is slow. Shown with metrics.partitions=true.", part},
		{"partition_stable_offset", gauge, "Last stable offset of a partition. If it stays below the high watermark, a transaction hangs. Shown with metrics.partitions=true.", part},
		{"partition_oldest_transaction_seconds", gauge, "Age of the oldest transaction that is open in a partition; 0 if none is. See replicas_oldest_transaction_seconds. Shown with metrics.partitions=true.", part},
	}
}

func (c *scrape) collectReplicas(s sink) {
	r := c.Replicas
	t := r.Totals()
	s.gauge("replicas_partitions", int64(t.Partitions))
	s.gauge("replicas_offline_partitions", int64(t.Offline))
	s.gauge("replicas_log_bytes", t.Bytes)
	s.gauge("replicas_segments", int64(t.Segments))
	s.gauge("replicas_producers", int64(t.Producers))
	s.send("replicas_oldest_transaction_seconds", c.age(t.OldestTxn))
	s.gauge("replicas_unsynced_records", t.Unsynced)
	st := r.Stats()
	s.histogram("replicas_flush_seconds", st.Flushes.Counts())
	s.counter("replicas_flushed_bytes_total", st.FlushedBytes.Load())
	s.counter("replicas_flushed_partitions_total", st.FlushedPartitions.Load())
	if c.ConfigFor(c.Quorum.Image()).PartitionMetrics {
		c.collectPartitions(s)
	}
}

// collectPartitions exports the per-partition metrics. They are opt-in, because each partition adds seven series.
func (c *scrape) collectPartitions(s sink) {
	c.Replicas.PartitionStats(func(p model.Partition, n partition.Stats) {
		index := strconv.Itoa(int(p.Index))
		s.gauge("partition_log_bytes", n.Bytes, p.Topic, index)
		s.gauge("partition_segments", int64(n.Segments), p.Topic, index)
		s.gauge("partition_start_offset", int64(n.Start), p.Topic, index)
		s.gauge("partition_end_offset", int64(n.End), p.Topic, index)
		s.gauge("partition_committed_offset", int64(n.HighWatermark), p.Topic, index)
		s.gauge("partition_stable_offset", int64(n.LastStable), p.Topic, index)
		s.send("partition_oldest_transaction_seconds", c.age(n.OldestTxn), p.Topic, index)
	})
}

func (c *scrape) collectDisks(s sink) {
	for _, path := range c.Config.LogDirs {
		if abs, err := filepath.Abs(path); err == nil {
			s.gauge("datadir_online", boolToInt(c.Replicas.Online(abs)), escapeLabel(abs))
		}
	}
	for _, d := range c.Replicas.DirStats() {
		dir := escapeLabel(d.Path)
		s.gauge("datadir_partitions", d.Partitions, dir)
		s.gauge("datadir_moving_partitions", d.Moving, dir)
		s.counter("datadir_deleted_segments_total", d.DeletedSegments, dir)
		s.counter("datadir_deleted_bytes_total", d.DeletedBytes, dir)
		s.gauge("datadir_percent_limit", d.Percent, dir)
		s.counter("datadir_percent_deleted_bytes_total", d.PercentBytes, dir)
		s.gauge("datadir_percent_stuck", boolToInt(d.PercentStuck), dir)
	}
	if !slices.Contains(c.Dirs.Logs, c.Dirs.Metadata) { // The node cannot run without its metadata directory.
		s.gauge("datadir_online", 1, escapeLabel(c.Dirs.Metadata.Path()))
	}
	for _, d := range c.Dirs.All() {
		dir := escapeLabel(d.Path())
		u, err := d.Usage()
		if err != nil {
			continue
		}
		s.gauge("datadir_free_bytes", u.Free, dir)
		s.gauge("datadir_size_bytes", u.Total, dir)
		s.send("datadir_used_ratio", u.Percent()/100, dir)
		s.gauge("datadir_full", boolToInt(d.RejectsAppends()), dir)
	}
}
