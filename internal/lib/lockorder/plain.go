//go:build !ranked

package lockorder

import "sync"

// Mutex is sync.Mutex. Only builds with the tag "ranked" check the rank.
type Mutex[Rank any] = sync.Mutex

// RWMutex is sync.RWMutex.
type RWMutex[Rank any] = sync.RWMutex
