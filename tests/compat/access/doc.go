// Package access checks that a Kafka configuration protects at least as much on Barnabas as it does on Kafka: what each port
// rejects, what crosses the network in the clear, and that an upgrade neither stops a cluster nor weakens it.
package access
