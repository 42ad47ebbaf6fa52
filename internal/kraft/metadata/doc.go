// Package metadata holds the cluster metadata (topics, partitions, configurations, brokers and features) as
// described by Kafka's metadata records (KIP-500, KIP-868). It does not know how records are produced or
// replicated.
//
// An [Image] is an immutable, consistent view of the cluster. A [Tracker] applies records and publishes a new image
// with the [Delta] that led to it. Records between BeginTransaction and EndTransaction are published together, so a
// topic is created atomically.
package metadata
