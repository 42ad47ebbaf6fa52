// Package clustertime derives the time of a cluster from the clocks of its nodes, so that one wrong clock expires nothing
// (docs/operating/runbooks.md#the-cluster-time). It reads no clock and sends no request: package timekeeper does that.
//
// The cluster time is for whatever is stored, or compared with a stored time. Timeouts use the node's monotonic clock.
package clustertime

import "time"

// Times is the cluster time at one moment. Its values are equal unless there is doubt.
type Times struct {
	// Expiry is the time that has certainly come. Whatever expires does so by it.
	Expiry time.Time
	// Now is the most likely time. It is for timestamps that clients see, and for the validity of credentials.
	Now time.Time
	// Latest is the latest that the time may be. It is for stamps from which something expires.
	Latest time.Time
}

// Add returns the times after d has elapsed.
func (t Times) Add(d time.Duration) Times {
	return Times{t.Expiry.Add(d), t.Now.Add(d), t.Latest.Add(d)}
}

// Clock returns the current cluster time, and never blocks. It is nil outside a node, as in offline tools.
type Clock func() Times

// Or returns the cluster time, or the given local time if c is nil.
func (c Clock) Or(local time.Time) Times {
	if c == nil {
		return Times{local, local, local}
	}
	return c()
}
