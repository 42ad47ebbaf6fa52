// Package alerts runs a real Prometheus with the shipped alert rules against a three-node cluster. No alert may fire while the
// cluster is healthy, and each must fire for its fault. The test needs root, for its own mounts and network.
package alerts
