// Package dafka tests meshes of towers, stores, producers and consumers: within one process, as separate processes
// that are killed, and with a broker as a mesh node.
package dafka
