// Package zmtp implements ZMTP 3.1, the ZeroMQ protocol (RFC 23 and 37), over TCP. It provides PUB, SUB, XPUB and
// XSUB sockets with the NULL and CURVE (RFC 26) mechanisms. It handles frames, subscriptions and connections, and
// follows libzmq 4.3 where the RFC leaves a choice. It must not interpret message contents.
//
// # Guarantees
//
//   - Messages from one connection arrive in order. Delivery is not guaranteed: if a peer's queue is full, the
//     whole message is dropped for that peer and counted.
//   - A connecting socket redials indefinitely and resends all subscriptions on each connection.
//   - A misbehaving peer does not affect others. It consumes only its own connection, its own bounded queue, and
//     its turn in the socket's bounded inbox.
//   - Memory grows with the bytes received, never with a claimed length.
//
// # Goroutines
//
// Each listener has an accepting goroutine, and each connected endpoint a dialing one. Each connection has a reader
// and a writer. The reader performs the handshake, parses frames and passes [Batch]es to the socket's inbox; on a
// dialed connection it runs on the dialing goroutine. The writer sends queued data, as much as possible per system
// call. [Socket.Send] finds the subscribers and copies small frames to their queues without blocking. All
// goroutines have exited when [Socket.Close] returns.
//
//	Send ─→ subscriptions ─→ queue of each peer ─→ writer ─→ TCP
//	TCP ─→ reader ─→ batch ─→ filter ─→ inbox ─→ Receive
//
// # Locks
//
// Socket.mu is taken first, then the locks of one or more queues, or the filter's, or the inbox's. No lock is held
// while waiting for the network or for another goroutine.
package zmtp
