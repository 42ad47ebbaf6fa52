// Package history records who changed what in a cluster, and what it was before.
//
// Entries are metadata records, so the quorum replicates them and snapshots carry them. The entry of a metadata change
// is in the same batch as the change: both are committed, or neither. Offsets, records and schemas change without the
// controller, and must not wait for it, so the node's [Recorder] delivers their entries afterwards.
//
// Package kafkaapi decides what counts as a change. docs/internals/formats/history.md describes the records and messages.
package history
