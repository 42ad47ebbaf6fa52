// Package fetcher implements the replica fetchers, with which followers replicate partitions from other brokers.
//
// A [Manager] runs num.replica.fetchers fetchers per source broker, each with one connection and one fetch session.
// If that is not set, their number follows the load.
// Partitions that are catching up get a second fetcher, which yields to producers and obeys the replication throttle.
// With chain replication a follower also fetches from its predecessor, and reports its offsets to the leader.
//
// The package appends to partitions and truncates them, but knows nothing of log directories. It reaches the replica
// manager only through [Replicas].
package fetcher
