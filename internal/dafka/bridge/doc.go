// Package bridge makes a broker a node of a Dafka mesh. The broker acts as a store backed by topic partitions, and
// as a publisher of topics. The package maps producers to partitions and moves records between the mesh and those
// partitions. It must not depend on Kafka client requests or files.
//
//	producers ──RECORD, HEAD──▶ ┌ writer ┐ ──batches──▶ partitions of topics ──▶ Kafka consumers
//	          ◀──FETCH, ACK──── └────────┘              that Dafka producers made
//	consumers ◀─DIRECT-RECORD── ┌ reader ┐ ◀─────────────────┤
//	          ──FETCH─────────▶ │        │ ◀── partitions of topics with dafka.publish ◀── Kafka producers
//	          ◀──RECORD, HEAD── └────────┘
//
// # Dafka records for Kafka consumers
//
// Each producer on a topic maps to one partition of the Kafka topic of the same name. The topic setting
// dafka.producers lists the producers in partition order, starting at 0. Partition numbers are never reused while
// the topic exists. One metadata change extends the list and creates the partition, before the first record is
// fetched. A record's offset is its sequence number. It has no key, and its timestamp is its arrival time. It is
// acknowledged once it is committed according to the topic's durability. No other client can write to such a topic.
//
// Unauthenticated producers can create only bounded resources. Partitions are limited by dafka.max.partitions and
// by the length of a topic's producer list, and topic names must be valid in Kafka. Rejected producers are counted
// and logged, and their records are not acknowledged.
//
// The stores keep the records of a deleted topic. So the controller records its producers and the time of its deletion, and the
// bridge takes only their later records.
//
// # Kafka records for Dafka consumers
//
// A partition of a topic with dafka.publish is published under a producer address derived from the topic ID and
// partition number ([rfc46.PublishedAddress]). Values become contents, and offsets become sequence numbers. Dafka consumers need
// gapless sequences, so offsets that a Kafka consumer would not see (transaction markers, aborted records and
// compacted records) are sent as empty records. Only records below the last stable offset are published.
//
// # Branches and gaps
//
// A stored batch has its [rfc46.Epoch] in a header of its first record. The epochs of a published partition are its leader epochs.
// The package [bridgestate] decides when a partition skips records, is retired or saves its history. This package carries that out.
//
// # Clusters
//
// Every broker joins the mesh, and stores, serves and publishes the partitions that it leads. A single node is the case
// in which it leads all. Offsets are sequence numbers, so a new leader needs only its log and its history: it continues at
// the high watermark and fetches the rest from the mesh. Partitions are assigned by the active controller ([Assigner]).
package bridge
