// Package storelog stores the partitions of Dafka producers in a data directory, in logs of Kafka's format.
// It handles numbering, appends, reads, syncs, scrubs and retention, and must not depend on meshes,
// messages or requesters.
//
//	meta.properties, .lock, barnabas-marks …   as in every data directory
//	dafka-partitions                           the manifest: a log
//	letters-0, letters-7, ticks-1 …            TOPIC-NUMBER: the logs
//
// # Numbers
//
// A log is assigned a number when its first record arrives. The number is the offset of its manifest record,
// whose key is the topic and whose value is the producer's address. Manifest records are never removed, so no
// number is reused, whatever retention deletes. The record is durable before the directory is created. Bytes that
// Kafka does not allow in topic names are replaced in the directory name; the manifest is authoritative.
//
// # Records
//
// Offsets are Dafka sequence numbers. A batch holds many records. They have no keys, and their timestamp is the
// time at which the first store received them.
//
// # Gaps
//
// A log only grows at its end, so records that continue none of a partition's logs begin a new one. That is how a store
// both passes records that it has missed and fills them in later, and how it replaces damaged ones. No intact record is
// ever rewritten. The partition's holding is the union of its logs.
//
// # Branches
//
// A store that gives up a branch copies its records to the branch's own partition, syncs them, and then truncates its logs. After
// a crash in between, it has the records twice, and gives up the branch again.
//
// # Concurrency
//
// One goroutine appends and one does maintenance (recovery points, retention, idle files). Any number may read. The
// directory lock excludes other processes.
package storelog
