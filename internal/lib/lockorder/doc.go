// Package lockorder has locks that are taken in one order, so that no two goroutines
// wait for each other. Each names its rank where it is declared:
//
//	mu struct {
//		ranked.Mutex[lockorder.Disk]
//		marks datadir.Marks
//	}
//
// Who holds a lock takes only locks of later ranks, and never two of one rank: there
// is no order among partitions. The order is in order.go.
//
// Programs built with the tag "ranked", as those of the tests are, panic when a
// goroutine takes a lock out of order, whether somebody else wants it or not. In all
// others these are the locks of package sync.
//
// It knows the locks' names and must never know what they guard.
package lockorder
