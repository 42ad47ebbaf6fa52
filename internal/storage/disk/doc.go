// Package disk decides when and how the appends to the logs of one data directory become durable. It knows a partition
// only as something that begins and finishes a sync, and nothing of topics, metadata or replication.
//
// The flusher makes small appends durable by group commit, using the journal. Its two lanes sync the large appends of
// in-sync replicas and of those that catch up, as the scheduler of package iosched admits them. The writeback syncs the
// journaled logs later, and prepares the journal's files. Each of these four has a goroutine. Two more run on demand, to
// forestall the kernel's own writeback.
//
// The owner restores the journal at startup, takes the recovery points, and decides whether the disk has failed.
package disk
