// Package replicas is the replica manager. It creates, opens, assigns, configures and removes this node's
// partitions as the metadata image changes, and runs the periodic work of the log directories. It knows nothing of
// client requests or groups. Packages retention, cleaner, repair and strays decide what that work deletes or rewrites.
// Packages checkpoints and journalrestore handle the files that the logs of a directory share.
//
// # Goroutines
//
// Each log directory has eight. Six of them belong to package disk, and make the appends durable.
// The maintenance loop writes recovery points and checkpoints, applies retention and removes deleted files. The
// trimmer keeps the file system below log.retention.disk.percent. Partitions have no goroutines of their own.
// Movers copy partitions between log directories. One log cleaner serves all directories: its workers compact the
// dirtiest log and record their progress in the directory's cleaner-offset-checkpoint. A partition is not compacted
// while it moves.
//
// # Replication
//
// Followers use one or more replica fetchers per leader, each with one connection and one fetch session
// (package fetcher). ISR changes of all local leaders are batched (package alterisr). A single-node cluster runs none of these
// goroutines.
//
// # Log directory failure
//
// A failed write takes all partitions of that log directory offline, and no others. A failed read does so only if the
// directory fails a probe too. The failure is reported to the controller. See dirfailure.go.
//
// # Stray logs
//
// The log of a partition that still exists is deleted only once its leader has confirmed the records. See package strays.
//
// # Missing partition directories
//
// If a partition's directory should exist and does not, the partition is offline. It starts as an empty log only if
// other brokers have the records and know that this one does not; it is then re-replicated. Each log directory
// stores the metadata offset up to which the node has created its partitions (checkpoints.AppliedFile). A partition assigned
// after that offset is created at startup; one assigned before it is missing.
package replicas
