// Package datadir manages one data directory (one entry of log.dirs) in Kafka's layout: its lock, its identity, the
// logs that it holds, and their recovery points. It knows nothing of log contents, leadership or topic
// configuration.
//
//	.lock                              fcntl lock: one process, Barnabas or Kafka
//	meta.properties                    node, cluster and directory id
//	.kafka_cleanshutdown               the last owner shut down cleanly
//	recovery-point-offset-checkpoint   recovery point of each log
//	log-start-offset-checkpoint        log start offset of each log
//	replication-offset-checkpoint      high watermark of each log
//	cleaner-offset-checkpoint          first dirty offset of each log
//	barnabas-marks                     Barnabas only: the commitlog.RecoveryPoint of each log
//	barnabas-reserve                   Barnabas only: reserved space for a full disk
//	TOPIC-N                            the log of a partition
//
// Kafka's checkpoints are written for compatibility; Barnabas recovers from barnabas-marks.
// docs/internals/formats/data-directory.md specifies the formats.
package datadir
