// Package share is the share coordinator (KIP-932): the state machine of one partition of __share_group_state. It
// stores, for each share partition, the start offset and the delivery state of the records after it. It knows nothing
// of members, acquisition locks or the records themselves.
//
// The topic is not compacted. The state of a share partition is its last snapshot record plus the update records
// that follow. The machine writes a new snapshot after a number of updates, and rewrites idle snapshots periodically,
// so that the log below the oldest snapshot can be deleted.
//
// Two epochs fence stale writers. The leader epoch rises when the topic's partition gets a new leader, which reads
// the state before it writes. The state epoch rises when the group coordinator initializes the state again.
package share
