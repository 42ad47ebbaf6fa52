//go:build !unix

package vfs

// RestrictDir does nothing where access to files is not governed by Unix modes.
func RestrictDir(FS, string) error { return nil }
