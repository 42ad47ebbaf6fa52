// Package controller decides about the cluster: an image and a command in,
// metadata records out. It never knows how records are replicated, and is pure:
// identifiers come from the source of randomness it is given.
//
// A command is what a client wants, or a request of another node as it travels.
// Whatever changes a partition goes through a revision, the one place that knows
// what follows: who leads, who else could (KIP-966), when a reassignment ends.
// Liveness is the only thing that remembers anything: who was heard, and when.
//
// Messages of refusals are Kafka's, because tools show and match them.
package controller
