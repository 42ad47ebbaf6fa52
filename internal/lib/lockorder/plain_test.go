//go:build !ranked

package lockorder

import "sync"

// Without the tag "ranked", the locks are exactly those of package sync.
var (
	_ *sync.Mutex   = (*Mutex[Disk])(nil)
	_ *sync.RWMutex = (*RWMutex[PartitionTable])(nil)
)
