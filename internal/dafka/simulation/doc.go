// Package simulation tests a mesh under seeded faults. It runs the protocol's state machines and the real directories of
// stores and producers, on simulated disks and a simulated network. The bridge's state machines run on simulated Kafka partitions.
package simulation
