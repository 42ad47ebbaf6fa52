// Package producerstate tracks the idempotent and transactional producers of one partition: their next sequence
// numbers, duplicate batches, open transactions, and the last stable offset (LSO). It knows nothing of files,
// clocks or how the high watermark is computed.
//
// It is a deterministic state machine. [State.Check] validates a batch, only [State.Apply] changes the durable
// state, and replaying a log through Apply yields the same State as writing it did.
//
//	              first data batch of a transaction
//	┌──────────┐ ─────────────────────────────────────▶ ┌──────────┐
//	│  no open │                                         │   open   │ holds the LSO
//	│   txn    │ ◀─┐                                     └────┬─────┘ at its first offset
//	└──────────┘   │ high watermark passes the marker         │ abort or commit marker
//	               │                                     ┌────▼─────┐
//	               └──────────────────────────────────── │ undecided│ still holds the LSO
//	                                                     └──────────┘
//
// The state has each producer's last five batches, as Kafka's does. A [Search] guides its caller to an older one in
// the log.
//
// It follows KIP-98, KIP-360 and KIP-890 as implemented in Apache Kafka 4.4.0. Snapshots are Kafka's .snapshot
// files; see docs/internals/formats/producer-snapshot.md.
package producerstate
