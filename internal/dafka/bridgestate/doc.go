// Package bridgestate decides what a bridge does with the records of Dafka producers: which Kafka partition takes them, what it
// has skipped, when its history must be saved, and when it is retired. The broker's bridge and the mesh's simulation both drive it.
// It must not depend on sockets, replicas or the controller, and reads a log only through [Log].
//
//	messages ──▶ Writer ──Work──▶ Saver ──Appends──▶ the log
//	              │  ▲              │ ▲
//	   Retirement │  └─Report       │ └─Response
//	              ▼                 ▼ HistoryChange
//	            the controller, whose list of producers [Place] reads
//
// # Branches
//
// If sequence numbers are used twice, epochs tell the records apart ([rfc46.Epoch]). A store truncates the branch that it gives up.
// Kafka consumers may have read that branch, so the bridge retires the partition instead, and the producer continues in a new one at
// the offset where the branches part. The retired partition serves the records before that offset under the producer's address, and
// the others under an address of their own.
//
// # Histories
//
// Retention and DeleteRecords remove the epochs with their records. So the cluster's metadata has a history for each partition whose
// producer has epochs or gaps, and the controller commits a new epoch or gap before the leader appends the next record.
// docs/internals/formats/dafka-bridge.md has the format.
package bridgestate
