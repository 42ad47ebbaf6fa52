// Package overload lets thousands of ordinary clients overload one node of a secured cluster, and requires that the cluster,
// other clients and the operator are not affected. It needs root, for memory cgroups.
package overload
