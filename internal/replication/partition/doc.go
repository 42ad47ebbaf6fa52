// Package partition implements one replica of one partition: its log, producer state, replication state and waiting
// requests. It knows nothing of other partitions, the protocol or sockets.
//
// Every ordered step happens under the partition's lock: the producer check, offset assignment, one write to the
// page cache, and collecting the waiters to wake. Checksums and parsing come before the lock; syncing and waiting
// come after it. Wakers are called without the lock.
package partition
