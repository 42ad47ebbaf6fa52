package broker

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/server/quota"
	"github.com/barnabas-log/barnabas/model"
)

func quotaKey(k int) string { return quota.Kind(k).Key() }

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
		{"replicas_flush_seconds", times, "Time to sync a group of appends, which every acks=all write waits for. If it is long, use a faster disk or more log directories.", nil},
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

func (c *collector) replicas(s sink) {
	r := c.b.replicas.Load()
	t := r.Totals()
	s.level("replicas_partitions", int64(t.Partitions))
	s.level("replicas_offline_partitions", int64(t.Offline))
	s.level("replicas_log_bytes", t.Bytes)
	s.level("replicas_segments", int64(t.Segments))
	s.level("replicas_producers", int64(t.Producers))
	s.send("replicas_oldest_transaction_seconds", c.age(t.OldestTxn))
	s.level("replicas_unsynced_records", t.Unsynced)
	st := r.Stats()
	s.times("replicas_flush_seconds", st.Flushes.Counts())
	s.count("replicas_flushed_bytes_total", st.FlushedBytes.Load())
	s.count("replicas_flushed_partitions_total", st.FlushedPartitions.Load())
	if c.b.configIn(c.b.quorum.Image()).PartitionMetrics {
		c.partitions(s)
	}
}

// age returns the seconds since a time in Unix milliseconds, or 0 if that time is unset.
func (c *collector) age(since int64) float64 {
	if since <= 0 {
		return 0
	}
	return max(0, float64(c.b.opts.Now().UnixMilli()-since)/1000)
}

// partitions exports the per-partition metrics. They are opt-in, because each partition adds seven series.
func (c *collector) partitions(s sink) {
	c.b.replicas.Load().PartitionStats(func(p model.Partition, n partition.Stats) {
		index := strconv.Itoa(int(p.Index))
		s.level("partition_log_bytes", n.Bytes, p.Topic, index)
		s.level("partition_segments", int64(n.Segments), p.Topic, index)
		s.level("partition_start_offset", int64(n.Start), p.Topic, index)
		s.level("partition_end_offset", int64(n.End), p.Topic, index)
		s.level("partition_committed_offset", int64(n.HighWatermark), p.Topic, index)
		s.level("partition_stable_offset", int64(n.LastStable), p.Topic, index)
		s.send("partition_oldest_transaction_seconds", c.age(n.OldestTxn), p.Topic, index)
	})
}

func (c *collector) disks(s sink) {
	for _, path := range c.b.config.LogDirs {
		if abs, err := filepath.Abs(path); err == nil {
			s.level("datadir_online", number(c.b.replicas.Load().Online(abs)), inLabel(abs))
		}
	}
	for _, d := range c.b.replicas.Load().DirStats() {
		dir := inLabel(d.Path)
		s.level("datadir_partitions", d.Partitions, dir)
		s.level("datadir_moving_partitions", d.Moving, dir)
		s.count("datadir_deleted_segments_total", d.DeletedSegments, dir)
		s.count("datadir_deleted_bytes_total", d.DeletedBytes, dir)
		s.level("datadir_percent_limit", d.Percent, dir)
		s.count("datadir_percent_deleted_bytes_total", d.PercentBytes, dir)
		s.level("datadir_percent_stuck", number(d.PercentStuck), dir)
	}
	if !slices.Contains(c.b.dirs, c.b.metadata) { // The node cannot run without its metadata directory.
		s.level("datadir_online", 1, inLabel(c.b.metadata.Path()))
	}
	for _, d := range c.b.allDirs() {
		dir := inLabel(d.Path())
		u, err := d.Usage()
		if err != nil {
			continue
		}
		s.level("datadir_free_bytes", u.Free, dir)
		s.level("datadir_size_bytes", u.Total, dir)
		s.send("datadir_used_ratio", u.Percent()/100, dir)
		s.level("datadir_full", number(d.Refuses()), dir)
	}
}

// inLabel makes a name valid UTF-8, as Prometheus requires. Each invalid byte becomes U+FFFD followed by its hex value, and
// a real U+FFFD is escaped the same way. Different names must stay different: a duplicate series fails the whole scrape.
func inLabel(name string) string {
	if !strings.ContainsRune(name, utf8.RuneError) { // This also matches invalid bytes.
		return name
	}
	var b strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError {
			size = 1
			fmt.Fprintf(&b, "\uFFFD%02X", name[0])
		} else {
			b.WriteRune(r)
		}
		name = name[size:]
	}
	return b.String()
}

// number is 1 for true.
func number(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func clusterMetrics() []metric {
	return []metric{
		{"metadata_topics", gauge, "Topics of the cluster. Growing by itself: clients make them by mistake, so set auto.create.topics.enable=false.", nil},
		{"metadata_partitions", gauge, "Partitions of the cluster. Tens of thousands make starts longer: let topics have fewer.", nil},
		{"metadata_brokers", gauge, "Registered brokers, by state. Restart or unregister a fenced broker.", []string{"state"}},
		{"metadata_offset", gauge, "End of the metadata log. It grows with every change of topics and configurations: when it never rests, find out who changes them.", nil},
		{"metadata_epoch", gauge, "Leader epoch of the metadata log. It rises with every controller election, and with every start of a single node. If it keeps rising, look in the logs for restarts and network trouble.", nil},
		{"metadata_controller", gauge, "1 on the active controller and 0 on all other nodes. If the sum over a cluster is not 1, check that a majority of voters is up and connected.", []string{"cluster"}},
		{"metadata_leaders", gauge, "Partitions that this node leads. 0 in a cluster that works: it is fenced, or has just started.", nil},
		{"metadata_leaderless_partitions", gauge, "Offline partitions, which have no leader. If not 0, start the brokers that have their replicas.", nil},
		{"metadata_under_replicated_partitions", gauge, "Under-replicated partitions that this node leads. If it stays above 0, a broker is down or slow.", nil},
		{"metadata_under_min_isr_partitions", gauge, "Partitions that this node leads with fewer in-sync replicas than min.insync.replicas. If not 0: acks=all is rejected, so bring replicas back.", nil},
		{"metadata_at_min_isr_partitions", gauge, "Partitions that this node leads with just min.insync.replicas in sync, and more replicas. One more failure stops acks=all.", nil},
		{"metadata_chain_partitions", gauge, "Partitions replicated in chains (replication.mode=chain) in which this node is in sync, by its role: solo, head, middle or " +
			"tail. If many are solo, their other replicas are down or lagging: check cluster status.", []string{"role"}},
	}
}

func (c *collector) cluster(s sink) {
	image := c.b.quorum.Image()
	s.level("metadata_topics", int64(image.TopicCount()))
	s.level("metadata_partitions", int64(image.PartitionCount()))
	live := len(image.Live())
	s.level("metadata_brokers", int64(live), "live")
	s.level("metadata_brokers", int64(len(image.Brokers())-live), "fenced")
	s.level("metadata_offset", int64(image.End()))
	s.level("metadata_epoch", int64(c.b.quorum.Epoch()))
	s.level("metadata_controller", number(c.b.cluster.Leads()), c.b.ClusterID())
	h := c.health(image)
	s.level("metadata_leaders", h.leaders)
	s.level("metadata_leaderless_partitions", h.leaderless)
	s.level("metadata_under_replicated_partitions", h.underReplicated)
	s.level("metadata_under_min_isr_partitions", h.underMinISR)
	s.level("metadata_at_min_isr_partitions", h.atMinISR)
	s.level("metadata_chain_partitions", int64(h.roles.Solo), metadata.Solo)
	s.level("metadata_chain_partitions", int64(h.roles.Head), metadata.Head)
	s.level("metadata_chain_partitions", int64(h.roles.Middle), metadata.Middle)
	s.level("metadata_chain_partitions", int64(h.roles.Tail), metadata.Tail)
}

// condition counts partitions by replication health.
type condition struct {
	leaders, leaderless, underReplicated, underMinISR, atMinISR int64
	roles                                                       health.Roles
}

func (c *collector) health(image *metadata.Image) (h condition) {
	byDefault := c.b.configIn(image).Topic
	image.Topics("", func(t *metadata.Topic) bool {
		minISR, chained := byDefault.MinISR, byDefault.Chain
		own := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name})
		if text, ok := own["min.insync.replicas"]; ok {
			if n, err := config.ParseInt(text); err == nil {
				minISR = int(n)
			}
		}
		if mode, ok := own["replication.mode"]; ok {
			chained = mode == "chain"
		}
		for _, p := range t.Partitions {
			h.look(p, c.b.self(), minISR)
			if chained {
				h.roles.Add(metadata.RoleIn(p.Chain(), c.b.self()))
			}
		}
		return true
	})
	return h
}

func (h *condition) look(p *metadata.Partition, self model.NodeID, minISR int) {
	if p.Leader == model.NoNode {
		h.leaderless++
	}
	if p.Leader != self {
		return
	}
	h.leaders++
	replicationFactor := p.ReplicationFactor() // Replicas that a reassignment is still adding do not count as missing, as in Kafka.
	minISR = min(minISR, replicationFactor)
	switch n := len(p.ISR); {
	case n < minISR:
		h.underMinISR++
	case n == minISR && replicationFactor > minISR:
		h.atMinISR++
	}
	if len(p.ISR) < replicationFactor {
		h.underReplicated++
	}
}
