//go:build !linux

package vfs

// Capabilities implements FS. They are known only on Linux.
func (OS) Capabilities(string) Capabilities { return Capabilities{} }
