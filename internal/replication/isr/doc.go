// Package isr tracks one replica's view of its partition: the log end offset that counts for replication, the high
// watermark and the ISR. It knows nothing of logs, sockets or topics.
//
// It is a state machine. Inputs report events; HighWatermark and ProposeChange return the results:
//
//	Assigned ──▶ leader ────Appended, Synced, FollowerFetched──▶ the high watermark rises to the ISR's lowest end
//	         │              FollowerFetched, Tick──────────────▶ ProposeChange, then CompleteChange
//	         └─▶ follower ──LeaderHighWatermark────────────────▶ the high watermark follows the leader's
//
// With durability=os a replica's end is its log end offset. With durability=fsync it is the synced offset, so
// records that a power failure could lose are never committed and never read.
package isr
