// Package admission decides when work for clients may run. It must not know what the work is.
//
// Go's scheduler runs goroutines in the order in which they became runnable, and looks at the network only when a
// processor is idle, or after 10 ms. With thousands of runnable connections, a heartbeat waits for all of them. The
// [Scheduler] keeps that queue short by holding clients in a fair queue of its own. Whatever takes no [Turn] thereby goes
// first: the quorum, heartbeats, replication, probes and metrics.
//
// There are no slots that a slow peer or a blocked handler could hold. As in CockroachDB's admission control, the signal
// is the runtime's own backlog. The dispatcher makes rounds through the network poller, as a packet would:
//
//   - While rounds are quick and nothing waits, turns begin at once, without a lock. The dispatcher runs only if
//     goroutines are waiting for a processor.
//   - Once a round is late, turns are queued.
//   - The end of a round shows that a processor is free, and starts a chain. Each turn of the chain grants the next one when
//     it ends, until the chain's time is up. A turn that blocks leaves its processor idle, so the next round starts
//     another chain.
package admission
