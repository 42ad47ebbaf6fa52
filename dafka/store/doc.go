// Package store implements a Dafka store, like the C implementation's dafka_store. A store persists what producers
// publish and serves it to nodes that missed it. This package connects a store's two nodes to its logs; package
// rfc46 has the protocol, and package storelog the disk format.
//
//	producers, stores ─RECORD, HEAD─▶ ┌ writer ┐ ──runs──▶ storelog ──sections──▶ ┌ reader ┐ ─▶ peers
//	                  ◀────FETCH, ACK─└────────┘                                  └────────┘ ◀─ FETCH, GET-HEADS
//
// A record is acknowledged when it is stored: synced with store/fsync, and otherwise in the page cache. The next
// group of records accumulates while one is written. When that buffer is full, the store stops reading, and TCP
// slows the producers down.
//
// The writer keeps its address across restarts, so that a producer that needs several acknowledgements does not
// count it twice. A copy of the directory is another store.
package store
