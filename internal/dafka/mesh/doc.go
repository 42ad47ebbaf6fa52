// Package mesh makes a program a node of a Dafka mesh. It owns the sockets, announces the node to towers, connects
// to the peers that towers report, and disconnects from peers whose beacons stop. The node's owner decides what to
// send and handles what is received. [Backlog] and [FetchServer] are shared by all kinds of store and do not depend on
// where records are kept.
//
//	owner ──Publish──▶ publisher ─ ─ ─▶ subscribers
//	owner ◀──Receive── inlets ◀─ ─ ─ ─ publishers of all peers
//	                     ▲ connect, disconnect
//	            Peers ───┘◀──beacons──▶ towers
//
// A node can start without a tower and discovers its peers once one is available.
//
// A node runs three goroutines for towers and peers, one per inlet and, if the publisher is an XPUB, one for
// subscriptions. Each calls its own owner callback and blocks no other goroutine. A slow callback slows only its
// own reads, and TCP propagates the backpressure.
package mesh
