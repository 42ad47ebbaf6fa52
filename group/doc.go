// Package group implements a consumer group member for the classic protocol, in which a member computes the
// assignment, and for the consumer protocol, in which the broker does (KIP-848). [Member] is a state machine
// without I/O or clocks: its driver sends the requests that it returns and passes in the responses and the time.
// Package consume is such a driver; use this package to write another kind of consumer.
//
// The states of a classic member:
//
//	     join ┌─────────────────── rebalance ──────────────────────┐
//	out ──────┴─► joining ──► (dividing) ──► syncing ──► member ───┤
//	 ▲                        leader only              heartbeats  │
//	 └───────────────────── fenced, or does not poll ──────────────┘
//
// A member of the consumer protocol goes from out to member with its first heartbeat.
package group
