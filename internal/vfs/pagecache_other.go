//go:build !linux

package vfs

// PageCache implements FS. It is known only on Linux.
func (OS) PageCache(string) uint64 { return 0 }
