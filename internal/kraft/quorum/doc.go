// Package quorum keeps the metadata log: it is the driver that lets decisions
// about the cluster become records, durable and in one order, and images. It
// never knows what a record means.
//
// The log is Kafka's own __cluster_metadata-0, its snapshots are Kafka's
// .checkpoint files, and its epoch is in Kafka's quorum-state. A change of
// several records stands between BeginTransaction and EndTransaction records,
// in one batch (KIP-868).
//
// Who decides is up to package raft, whose machine is told of all that happens by
// one goroutine. That one also decides, appends and syncs, in groups: while one
// group is being synced the next one gathers. Another makes the node act on the
// images that are committed, and then answers who proposed. Requests of other nodes
// are served by the goroutines that bring them, and those to others have one each.
//
// A node that is its own quorum leads from the moment it opens the log, and asks
// nobody. The log names its voters only since there is more than one (KIP-853).
package quorum
