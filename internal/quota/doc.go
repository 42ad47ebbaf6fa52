// Package quota computes throttle times for Kafka's quotas on byte rates, request time, controller mutations and
// connections (KIP-13, 124, 219, 257, 546, 599, 612).
//
// It is a state machine without I/O. [Limits] holds the quotas and resolves a client's quota in Kafka's order of
// precedence. A [Rate] measures usage in samples, a [Bucket] in tokens. A [Usage] holds them for one account, and
// converts usage to a throttle time. The package accounts keeps one for each client that has a quota.
//
// The package must not depend on requests, sockets or how throttling is enforced.
package quota
