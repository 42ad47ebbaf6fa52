// Package commitlog stores record batches in a directory, byte for byte in Kafka's segment and index formats, along
// with their leader epochs, producer snapshots and aborted transactions. It tracks offsets, epochs, timestamps and
// what is synced. It knows nothing of topics, replication or the high watermark: callers say how far to read and
// how far to delete.
//
// # Files
//
// A segment is named by its base offset in 20 digits and holds the batches up to the next segment's base offset.
// Only the last segment, the active one, grows. NAME.log is accompanied by NAME.index (offset to position),
// NAME.timeindex, NAME.txnindex (aborted transactions, if any) and NAME.snapshot (producer state at that offset,
// opaque to this package). docs/internals/formats/log-directory.md specifies the formats.
//
// # Durability
//
// An append is one write to the page cache. Sync makes it durable, and SyncedEnd reports how far the log is
// durable. A RecoveryPoint is taken periodically: data, indexes, leader epochs and the producer snapshot
// are all durable below it. The caller stores it and passes it to Open, which recovers only what lies above it.
//
// A caller with many logs can write their new batches to one journal and sync that instead; see JournalEntry.
//
// A failed sync is never retried. The kernel may have dropped the dirty pages and marked them clean, so a second
// sync could falsely succeed. Instead the log goes offline (ErrOffline) until it is reopened. A full disk is
// different: the partial write is truncated and the log stays available.
//
// # Compaction
//
// A Cleaner runs passes. As in Kafka, each finds the latest offset of each key, writes segments without the obsolete
// records, and swaps them for the originals in a crash-safe way. The caller sets the range, the rate and the
// memory. One pass runs at a time, and Close cancels it.
//
// # Damage
//
// ReadVerified and a Scrubber find corrupt, unreadable and missing batches, Damaged lists them, and a Repairer replaces them
// with batches that the caller fetches from another replica. Damage does not take the log offline, or keep it from opening;
// see planRecovery. The exception is a read error in the range that Open recovers, which must not be mistaken for a torn
// write. What Kafka's files lack is in StateFile, and records are removed only with a Reason. The package gaps
// decides whether missing offsets were compacted or lost.
//
// # Disk scheduling
//
// The logs on one disk share a [device.Device], at which large reads and writes take turns. Fetch loads cold records that way,
// and verifies them once.
//
// # Locks
//
// There are three main locks, taken in this order. `removal` is held while segments are deleted or replaced, including
// the disk I/O. `append` is held during every change to the log; only truncation and epoch assignment hold it
// across a sync. `mu` guards what readers see, and is held only for in-memory work and for opening a file.
//
// Under mu, a reader captures a segment, its published size and a reference to its file. It then reads without a
// lock. Bytes below the published size change only by truncation, which removes only records that no consumer may
// have seen. An index that the reader opens by name afterwards may belong to a replacement segment, in which case
// the reader retries.
//
// The cleaner, the scrubber and the repairer stay in this package, because a view that only lists, reads and swaps segments
// would have to export `removal`. A repair in place holds it from checking that no truncation has happened until its write is
// synced, and a scrub from the same check until its segment entries are stored. Neither is a swap.
//
// A log has no goroutine and no timer, and an idle log has no open file (see Idle). Files limits the open segment
// files across all logs, and closes some when the process runs out of descriptors.
package commitlog
