// Package coordinator runs state machines over replicated logs. It is the
// runtime of the group, transaction and share coordinators, but knows nothing of
// groups, transactions, requests or sockets.
//
// A coordinator's state is spread over the partitions of one topic. Each
// partition that this node leads is a shard: one goroutine, one [Machine], one
// [Log]. The goroutine loads the machine by replaying the log; then, for each
// input or deadline,
//
//	Handle → Apply each record → Append → park the replies at the end of the log
//
// and releases what is parked when the log is committed that far. Inputs that
// arrive together are appended as one batch and synced together.
//
//	       Lead                  replayed, and committed
//	───────────────▶ loading ───────────────────────────▶ serving
//	                   ▲ │                                  │ │
//	                   │ │            append failed         │ │ Resign, or the
//	                   └─┼──────────────────────────────────┘ │ epoch is over
//	                     ▼                                    ▼
//	                   ended ◀────────────────────────────────┘
//
// The leader epoch fences old shards. If a shard of epoch 5 wakes up when this
// node leads again in epoch 7, the log rejects its writes and it ends. Epoch 7
// has its own shard, which replays what epochs 5 and 6 wrote.
//
// # Invariants
//
// A machine's durable state changes only in Apply. Whatever Handle changes,
// such as waiting members and timers, may be lost in a failover. Replaying the
// log, compacted or not, therefore yields the same durable state. No reply or
// send leaves the shard until every record that the machine had seen is
// committed.
package coordinator
