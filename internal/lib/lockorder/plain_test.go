//go:build !ranked

package lockorder

import "sync"

// The product has the locks of package sync and nothing else.
var (
	_ *sync.Mutex   = (*Mutex[Disk])(nil)
	_ *sync.RWMutex = (*RWMutex[Table])(nil)
)
