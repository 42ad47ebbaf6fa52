//go:build !linux

package vfs

// Only Linux reports what is cached.

func (osFile) Cached(int64, int64) (int64, bool) { return 0, false }
func (osFile) Load(int64, int64) error           { return nil }
func (osFile) Evict(int64, int64)                {}
func (osFile) Version() int64                    { return 0 }
