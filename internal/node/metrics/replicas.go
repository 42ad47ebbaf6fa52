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
		{"replicas_partitions", gauge, "Partition replicas on this node. Each costs memory and files, so with tens of thousands use fewer partitions per topic.", nil},
		{"replicas_offline_partitions", gauge, "Offline replicas on this node. If it is not 0, a disk has failed or a directory is missing; the log says which.", nil},
		{"replicas_log_bytes", gauge, "Total size of all logs on this node. Lower retention.ms or retention.bytes before the disk fills up.", nil},
		{"replicas_segments", gauge, "Log segments on this node. With hundreds per partition, raise segment.bytes or segment.ms.", nil},
		{"replicas_producers", gauge, "Producer ids in the state of all partitions. If it is high, clients create a new producer for every few records: have them reuse their producers.", nil},
		{"replicas_oldest_transaction_seconds", gauge, "Age of the oldest open transaction in any partition, or 0. If it exceeds transaction.max.timeout.ms by minutes, the transaction is hanging and blocks read_committed consumers: find it with barnabas txn find-hanging, and end it with barnabas txn abort.", nil},
		{"replicas_unsynced_records", gauge, "Records that are appended but not yet durable. With durability=fsync these are the records of one sync; if it keeps growing, the disk is too slow.", nil},
		{"replicas_flush_seconds", secondsHistogram, "Time to sync a group of appends, which every acks=all write waits for. If it is long, use a faster disk or more log directories.", nil},
		{"replicas_flushed_bytes_total", counter, "Bytes made durable. Divide by the number of flushes for the bytes per flush; if that is low while flushes are slow, have producers send larger batches.", nil},
		{"replicas_flushed_partitions_total", counter, "Partitions synced by flushes. Divide by the number of flushes for the partitions per flush; hundreds make flushes slow, so add log directories.", nil},
		{"datadir_online", gauge, "1 while a data directory is usable. If it is 0, replace the disk or fix its mount, and restart the node.", dir},
		{"datadir_free_bytes", gauge, "Free space on a data directory's file system. Near 0, produce requests are rejected: delete data or add space.", dir},
		{"datadir_size_bytes", gauge, "Size of a data directory's file system. If it is smaller than the disk, the path is wrong or the disk is not mounted.", dir},
		{"datadir_used_ratio", gauge, "Used share of a data directory's file system, from 0 to 1: of its bytes, or of its inodes if that is higher. Above 0.9, shorten retention, set log.retention.disk.percent or add space.", dir},
		{"datadir_full", gauge, "1 while a data directory rejects records because its disk is full. Free some space immediately.", dir},
		{"datadir_stalled", gauge, "1 while the disk of a data directory does not complete writes. Most other metrics are absent while it hangs: check the device and its mount.", dir},
		{"datadir_partitions", gauge, "Replicas in a data directory, including future replicas. If directories are uneven, move replicas with kafka-reassign-partitions.", dir},
		{"datadir_moving_partitions", gauge, "Replicas that are being moved into a data directory. If moves take too long, raise replica.alter.log.dirs.io.max.bytes.per.second.", dir},
		{"datadir_stray_bytes", gauge, "Size of the logs in a data directory that are no longer replicas, and are not yet proven redundant. If it stays above 0, cluster status says why they are kept.", dir},
		{"datadir_deleted_segments_total", counter, "Segments deleted from a data directory for any reason. If many are deleted per second, raise segment.bytes or segment.ms of small topics.", dir},
		{"datadir_deleted_bytes_total", counter, "Bytes of segments deleted from a data directory for any reason. If the rate stays below the produce rate for longer than the retention time, the disk is filling up.", dir},
		{"datadir_percent_limit", gauge, "The value of log.retention.disk.percent, or 0 if it is off. Set it where deleting records early is better than a full disk.", dir},
		{"datadir_percent_deleted_bytes_total", counter, "Bytes deleted because of log.retention.disk.percent. If it rises, topics lose records before their retention ends: add space or shorten retention.", dir},
		{"datadir_percent_stuck", gauge, "1 while disk usage exceeds log.retention.disk.percent and no segment can be deleted, or deleting frees no space. Snapshots, other files or compacted topics fill the disk: free some space.", dir},
		{"partition_log_bytes", gauge, "Size of a partition's log. If it is far larger than the topic's other partitions, the keys are skewed. Shown with metrics.partitions=true.", part},
		{"partition_segments", gauge, "Log segments of a partition. With hundreds, raise segment.bytes or segment.ms of the topic. Shown with metrics.partitions=true.", part},
		{"partition_start_offset", gauge, "Log start offset of a partition. If it is past a group's committed offset, that group has lost records to retention. Shown with metrics.partitions=true.", part},
		{"partition_end_offset", gauge, "Log end offset of a partition. Its rate is the records per second. Shown with metrics.partitions=true.", part},
		{"partition_committed_offset", gauge, "High watermark of a partition. If it stays below the log end offset, the disk is slow. Shown with metrics.partitions=true.", part},
		{"partition_stable_offset", gauge, "Last stable offset of a partition. If it stays below the high watermark, a transaction hangs. Shown with metrics.partitions=true.", part},
		{"partition_oldest_transaction_seconds", gauge, "Age of the oldest open transaction in a partition, or 0. See replicas_oldest_transaction_seconds. Shown with metrics.partitions=true.", part},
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
	s.gauge("replication_max_lag_records", t.MaxLag)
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
		s.gauge("datadir_stray_bytes", d.StrayBytes, dir)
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
		s.send("datadir_used_ratio", u.Fullness()/100, dir)
		s.gauge("datadir_full", boolToInt(d.RejectsAppends()), dir)
	}
}
