// Package cluster harms clusters of real processes, each in a network namespace of its own with an address and a disk of its own, as
// machines are: processes are killed, stand still or are restarted, the network loses what one node sends to others, disks are full or hang, records are deleted, and
// nodes come back with addresses that only DNS knows. Half of the nodes at most are harmed at once.
//
// Clients go on meanwhile, and miss nothing: franz-go, Apache Kafka's Java client and librdkafka, the last two as processes, each with an
// idempotent producer, a consumer, and a member of a group that copies in transactions. Package ledger has them, and compares every record.
// Half of the topics are copied in chains, and read from their tails: with three nodes the other half than with five.
//
// It takes root, as CI has it. $BARNABAS_SOAK says for how long it harms them (make soak), instead of a hundred times in all.
package cluster
