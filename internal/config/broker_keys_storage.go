package config

// retentionRows declares the broker settings for retention and compaction.
func retentionRows() []row {
	return []row{
		{
			"log.cleaner.backoff.ms", Long, "15000", atLeast(0), 0, works,
			"Time that the log cleaner sleeps when no log needs cleaning.",
		},
		{
			"log.cleaner.dedupe.buffer.size", Long, "134217728", nil, 0, works,
			"Memory of the cleaner's offset map, in total over all threads.",
		},
		{
			"log.cleaner.delete.retention.ms", Long, "86400000", atLeast(0), 0, works,
			"How long a tombstone stays readable after the first compaction pass that sees it.",
		},
		{
			"log.cleaner.enable", Boolean, "true", nil, readOnly, works,
			"Enables the log cleaner. Without it, compacted topics keep growing.",
		},
		{
			"log.cleaner.io.buffer.load.factor", Double, "0.9", nil, 0, works,
			"Load factor of the cleaner's offset map. A value with which no key fits, such as 0, is rejected.",
		},
		{
			"log.cleaner.io.buffer.size", Int, "524288", atLeast(0), 0, works,
			"Memory of the cleaner's read and write buffers.",
		},
		{
			"log.cleaner.io.max.bytes.per.second", Double, "1.7976931348623157E308", nil, 0, works,
			"Maximum bytes per second the cleaner reads and writes.",
		},
		{
			"log.cleaner.max.compaction.lag.ms", Long, "9223372036854775807", atLeast(1), 0, works,
			"Maximum time a record may wait for compaction.",
		},
		{
			"log.cleaner.min.cleanable.ratio", Double, "0.5", between(0, 1), 0, works,
			"Ratio of uncompacted bytes above which a log is compacted.",
		},
		{
			"log.cleaner.min.compaction.lag.ms", Long, "0", atLeast(0), 0, works,
			"Minimum time after a record is written before it can be compacted.",
		},
		{
			"log.cleaner.threads", Int, "1", atLeast(0), 0, works,
			"Number of log cleaner threads.",
		},
		{
			"log.cleanup.policy", List, "delete", distinct("compact", "delete"), 0, works,
			"Cleanup policy for old segments: delete, compact, both, or empty to keep them forever.",
		},
		{
			"log.retention.bytes", Long, "-1", nil, 0, works,
			"Maximum size of a partition before its oldest segments are deleted; -1 means no limit.",
		},
		{
			"log.retention.check.interval.ms", Long, "300000", atLeast(1), readOnly, works,
			"Interval between checks for segments to delete.",
		},
		{
			"log.retention.disk.percent", Int, "-1", percentOrOff, ours | deletes, works,
			"Disk usage, in percent as df shows it, above which the oldest segments of a log directory are deleted regardless of topic retention. Compacted topics are exempt; -1 turns it off.",
		},
		{
			"log.retention.hours", Int, "168", nil, readOnly, works,
			"Retention time of a segment in hours; applies when neither minutes nor milliseconds are set.",
		},
		{
			"log.retention.minutes", Int, null, nil, readOnly, works,
			"Retention time of a segment in minutes; takes precedence over hours.",
		},
		{
			"log.retention.ms", Long, null, nil, 0, works,
			"Retention time of a segment; takes precedence over minutes and hours, and -1 means no limit.",
		},
	}
}

// logRows declares the broker settings for log directories, segments and records.
func logRows() []row {
	return []row{
		{
			"compression.gzip.level", Int, "-1", gzipLevel, 0, works,
			"Compression level of gzip when the broker recompresses; -1 lets the library choose.",
		},
		{
			"compression.lz4.level", Int, "9", between(1, 17), 0, works,
			"Compression level of LZ4 when the broker recompresses.",
		},
		{
			"compression.type", String, "producer", oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"), 0, works,
			"Compression codec of stored batches; producer keeps the producer's codec.",
		},
		{
			"compression.zstd.level", Int, "3", between(-131072, 22), 0, works,
			"Compression level of Zstandard when the broker recompresses.",
		},
		{
			"cordoned.log.dirs", List, "", distinct(), perBroker, works,
			"Log directories that get no new partitions; * means all.",
		},
		{
			"log.dir", List, "/tmp/kafka-logs", distinct(), readOnly, works,
			"Log directory when log.dirs is absent.",
		},
		{
			"log.dir.failure.timeout.ms", Long, "30000", atLeast(1), readOnly, works,
			"Time within which a failed log directory must be reported to the controller, or the broker stops.",
		},
		{
			"log.dir.stall.timeout.ms", Int, "5000", atLeast(1000), readOnly | ours, works,
			"How long a one-block write to a log directory may take before the directory counts as stalled and the broker's replicas leave the ISR. After twice this time /live fails. Rounded up to whole seconds.",
		},
		{
			"log.dirs", List, null, distinct(), readOnly, works,
			"Log directories; takes precedence over log.dir.",
		},
		{
			"log.flush.interval.messages", Long, "9223372036854775807", atLeast(1), 0, works,
			"Number of records in a partition after which an fsync is forced, if durability is os.",
		},
		{
			"log.flush.interval.ms", Long, null, nil, 0, works,
			"Maximum time before an fsync is forced, if durability is os. If unset, log.flush.scheduler.interval.ms applies.",
		},
		{
			"log.flush.offset.checkpoint.interval.ms", Int, "60000", atLeast(0), readOnly, works,
			"Interval between recovery point checkpoints when durability is os. Crash recovery reads the log from there.",
		},
		{
			"log.flush.scheduler.interval.ms", Long, "9223372036854775807", nil, readOnly, works,
			"Interval between checks for logs whose flush.ms has passed; at least one second, which also applies if unset.",
		},
		{
			"log.flush.start.offset.checkpoint.interval.ms", Int, "60000", atLeast(0), readOnly, works,
			"Interval between log start offset checkpoints.",
		},
		{
			"log.index.interval.bytes", Int, "4096", atLeast(0), 0, works,
			"Bytes of log between two entries of the offset index.",
		},
		{
			"log.index.size.max.bytes", Int, "10485760", atLeast(4), 0, works,
			"Size at which an index is full, which rolls its segment.",
		},
		{
			"log.initial.task.delay.ms", Long, "30000", atLeast(0), readOnly | internal, works,
			"Time after the start before retention and other housekeeping of logs first run.",
		},
		{
			"log.message.timestamp.after.max.ms", Long, "3600000", atLeast(0), 0, works,
			"How far in the future a record's timestamp may be.",
		},
		{
			"log.message.timestamp.before.max.ms", Long, "9223372036854775807", atLeast(0), 0, works,
			"How far in the past a record's timestamp may be.",
		},
		{
			"log.message.timestamp.type", String, "CreateTime", oneOf("CreateTime", "LogAppendTime"), 0, works,
			"Whether the record timestamp is the producer's (CreateTime) or the broker's append time (LogAppendTime).",
		},
		{
			"log.preallocate", Boolean, "false", nil, 0, works,
			"Reserves the disk space of a segment when it is created.",
		},
		{
			"log.roll.hours", Int, "168", atLeast(1), readOnly, works,
			"Age in hours at which a segment is rolled; applies when log.roll.ms is absent.",
		},
		{
			"log.roll.jitter.hours", Int, "0", atLeast(0), readOnly, works,
			"Maximum random jitter, in hours, subtracted from the segment roll time.",
		},
		{
			"log.roll.jitter.ms", Long, null, nil, 0, works,
			"Maximum random jitter subtracted from the segment roll time; takes precedence over log.roll.jitter.hours.",
		},
		{
			"log.roll.ms", Long, null, nil, 0, works,
			"Age at which a segment is rolled; takes precedence over log.roll.hours.",
		},
		{
			"log.scrub.bytes.per.second", Long, "8388608", atLeast(0), ours, works,
			"Rate limit of the background scrubber, which verifies all logs of the node and repairs damage from other replicas. 0 turns periodic scrubbing off; damage that a read finds is still repaired.",
		},
		{
			"log.scrub.interval.ms", Long, "86400000", atLeast(1000), ours, works,
			"Minimum time between the starts of two scrub passes. The first pass starts a few seconds after the node.",
		},
		{
			"log.segment.bytes", Int, "1073741824", atLeast(1048576), 0, works,
			"Size at which a segment is rolled.",
		},
		{
			"log.segment.delete.delay.ms", Long, "60000", atLeast(0), 0, works,
			"How long the files of a deleted segment stay on disk under a .deleted name.",
		},
		{
			"max.decompressed.message.bytes", Int, "2147483639", between(1, 2147483639), 0, works,
			"Maximum decompressed size of a record in a compressed batch.",
		},
		{
			"message.max.bytes", Int, "1048588", atLeast(0), 0, works,
			"Maximum size of a record batch after compression, including its header.",
		},
		{
			"num.recovery.threads.per.data.dir", Int, "2", atLeast(1), 0, works,
			"Number of logs per log directory that are loaded in parallel; four times as many after a crash. A change applies at the next start.",
		},
	}
}
