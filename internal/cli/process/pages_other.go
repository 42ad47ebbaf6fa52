//go:build !linux

package process

// ReleaseStartupPages does nothing on this system.
func ReleaseStartupPages() {}
