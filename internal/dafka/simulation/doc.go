// Package simulation tests a mesh under seeded faults. It runs the protocol's state machines and the real directories of
// stores and producers, on simulated disks and a simulated network.
package simulation
