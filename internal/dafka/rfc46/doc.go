// Package rfc46 implements the brokerless Dafka protocol between producers, consumers, stores and towers (RFC 46,
// as the C implementation speaks it). It contains the messages and the state machines, and must not depend on
// sockets, logs, clocks, files or its driver. Nine of the eighteen messages are the RFC's. Only Barnabas nodes subscribe to the
// others, which docs/internals/formats/dafka.md lists.
//
//	Producer ──RECORD, HEAD──▶ Consumer         a partition is what one producer
//	    ▲ │                      │ ▲            publishes on one topic; its records
//	 ACK│ └──RECORD, HEAD──┐     │ │            are numbered from 0
//	    │   ┌──────────────┘     │ │
//	    │   ▼          FETCH     │ │ DIRECT-RECORD
//	  Writer ◀─ ─ ─ ┐   ┌────────┘ │ DIRECT-HEAD
//	   (store)     FETCH▼          │
//	                Reader ────────┘            Peers: discovery by beacons
//
// A node that detects a missing record, from a sequence gap or a HEAD, sends a FETCH to the producer and to all
// stores. Any node that has the record responds. Any message can be lost, because full queues drop messages.
//
// Each state machine takes received messages and the current time as input, and accumulates effects until its
// driver drains them. The driver serializes access with one goroutine or lock per state machine, and calls Tick at
// Deadline.
//
// # Improvements over the C implementation
//
//   - An unanswered fetch is retried with backoff, and the next chunk is requested immediately. C fetches once per
//     HEAD.
//   - A store repeats its ACK when it receives a RECORD or HEAD that it has already stored, so C producers can exit
//     even if an ACK was lost.
//   - A response has exactly the requested records, followed by one DIRECT-HEAD if more exist, which makes C
//     consumers request the next chunk.
//   - A store whose retention has deleted records reports this in eight trailing bytes of a DIRECT-HEAD,
//     [Message.First], which C ignores. Barnabas consumers wait a while for other stores, then continue after the
//     gap and notify the application ([Skip]). C consumers that start from the earliest record wait forever for the
//     deleted records, as for any record that no node has. They fetch once a second and are not sent records that
//     they would drop. C consumers that start from the latest record are unaffected.
//   - Stores fetch everything from each other, so a partition is replicated even after its producer has stopped. If
//     both a store and the producer have a record, the store's is preferred, because C producers respond with wrong
//     contents.
//   - Heads and ACKs say which records a store lacks ([Holding]), and stores fill these gaps from each other.
//   - Records and heads have an [Age], from which a consumer knows what was published after it subscribed.
//   - Nodes know the [Members] of the mesh, so they can tell a store that is down from lost records.
//   - Consumers and bridges remember their [Gaps], and get the records late if a store offers them.
//   - Records have an [Epoch], so nodes notice sequence numbers that were used twice, and keep both records.
//
// # Limits of a mesh with C nodes
//
//   - A Barnabas store decides where a consumer starts in a C producer's partition, by when the records arrived. If the consumer
//     has met no such store (a new one waits a second for that), or none responds for seven seconds, it starts at the first record
//     that it hears of, as in C. [AfterLatest] then leaves out a record that it hears of through a HEAD.
//   - With only C stores, or with producer/min_acks=-1, a rebooted durable producer's own clock tells the age of its earlier records.
//   - A consumer that does not start from the beginning ignores a partition that only C stores name.
//   - A C producer, like one of release 0.8.0, takes an acknowledgement to cover all earlier records.
//   - A C store notices no rolled-back producer that has caught up with it. A node that got the old records from a C store misses
//     the new ones with the same sequence numbers.
//   - A running C producer creates a deleted topic again. Its deleted records then return from C stores and those of release 0.8.0.
//   - "dafka status" counts a C store's copies, but never as verified.
//
// # Known problems of zeromq/dafka at commit c2dc88d
//
//   - A producer returns wrong contents when asked to resend any record after its first 256. A store asks for that if it starts
//     late or was down. Consumers cannot detect this, and stores keep the wrong contents.
//   - Catching up on a producer that has gone stops after 100,001 records, unless a Barnabas store serves them.
//   - A new store replicates only from active producers.
//   - Rarely, a consumer misses a producer that exits at once, because it asks only once.
//   - dafka_console_producer often hangs although its records are stored. It waits for a node that has gone, or for a lost ACK.
package rfc46
