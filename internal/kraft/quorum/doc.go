// Package quorum drives the metadata log: it turns controller decisions into durable, totally ordered records and
// into images. It does not interpret records.
//
// The log is Kafka's __cluster_metadata-0, snapshots are Kafka's .checkpoint files, and the epoch is stored in
// Kafka's quorum-state. A multi-record change is one batch enclosed in BeginTransaction and EndTransaction records
// (KIP-868).
//
// Package raft elects the leader. One goroutine, the event loop, drives its state machine and also evaluates,
// appends and syncs proposals with group commit. A second goroutine, the publisher, applies committed images to the
// node and then completes the proposals. Incoming requests are served on the caller's goroutine, and each outgoing
// request has its own.
//
// A sole voter becomes leader as soon as it opens the log. The log stores the voter set only once there is more
// than one voter (KIP-853).
package quorum
