// Package lockorder provides locks that are acquired in one global order, which prevents deadlocks. Each lock names
// its rank in its declaration:
//
//	mu struct {
//		lockorder.Mutex[lockorder.Disk]
//		points datadir.RecoveryPoints
//	}
//
// A goroutine that holds a lock may take only locks of higher ranks. It may never hold two of the same rank,
// because partitions have no order among themselves. The ranks are in order.go.
//
// Programs built with the tag "ranked", as in the tests, panic when a goroutine takes a lock out of order, even if
// the lock is uncontended. In other builds these are the locks of package sync.
//
// The package knows the locks' names and must not depend on what they guard.
package lockorder
