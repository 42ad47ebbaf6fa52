// Package listener manages client connections. It accepts them, splits the byte stream into requests and sends
// responses in request order, with several requests in flight per connection. It never interprets a request.
//
// # Goroutines
//
// One goroutine accepts. Each connection has two more: the reader reads frames and calls [Session.Handle], and the
// writer sends delayed responses. Handle fixes the order of its effects before it returns, and parks a delayed
// response with a [Pending]. When that response is woken and is next in order, the connection polls and writes it.
//
// A request is handled only when no earlier response is parked, or the client could see older state after newer.
// See [Options].Lane for the exceptions. A client that half-closes its connection still gets its responses.
//
// # CPU
//
// Both goroutines work in turns, which worker.admit admits and which are charged to the client's account. The session
// tells whose connection it is with [Conn.IdentifyClient] or [Conn.IdentifyNode]. Nodes never wait for a turn.
//
// # Memory
//
// All frames being read or handled, on all connections, share one [Budget]. A frame is first charged once 8 KiB of
// it have arrived: 64 KiB, or as much as the connection has sent before. The charge then grows with the body, to at
// most four times the bytes received, and is released when Handle returns. A client that only announces a large
// request therefore blocks no other client. A parked Pending holds no frame.
//
// A connection is closed if a body stalls for 30 seconds, or if the client reads no response for the idle timeout.
// When the budget is exhausted, reading pauses and TCP applies backpressure. One frame at a time may exceed the
// budget, so that partial frames cannot deadlock. Frames of up to smallFrame bytes have their own reserve, so that
// heartbeats and fetches proceed while large produce requests wait. Unauthenticated clients share a separate small
// budget: see [Conn.LimitUnauthenticated]. So do nodes.
//
// The Budget also counts the responses that clients have not read (responsememory.go), and the socket and TLS buffers
// that carry them (output.go), and limits the receive buffers of throttled clients (input.go).
// The [Gate] limits the connections themselves.
package listener
