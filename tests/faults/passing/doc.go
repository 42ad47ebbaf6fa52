// Package passing injects faults that end after a few seconds into clusters of real processes, and checks that the
// cluster's reaction loses no record and stores none twice. It needs Linux and root.
package passing
