// Package diskpercent continuously fills real file systems that a broker keeps below log.retention.disk.percent, and
// fails one of a broker's two file systems. It needs Linux and permission to create a mount namespace; otherwise it
// is skipped, except in CI.
package diskpercent
