// Package cluster injects faults into clusters of real processes. Each node has its own network namespace, address
// and disk, like a separate machine. Processes are killed, paused or restarted, the network drops a node's packets,
// disks fill up or hang, records are deleted, and nodes return with new addresses that only DNS knows. At most half
// of the nodes are affected at once.
//
// Clients keep running and must not lose a record: franz-go, and Apache Kafka's Java client and librdkafka as
// separate processes. Each has an idempotent producer, a consumer, and a group member that copies records in
// transactions. Package ledger runs them and verifies every record. Half of the topics use chain replication and are
// read from their tails; the three-node and five-node tests use different halves.
//
// The tests need root, which CI has. They inject about a hundred faults in total, or run for the duration in
// $BARNABAS_SOAK.
package cluster
