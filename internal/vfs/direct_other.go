//go:build !linux

package vfs

func setDirect(File, bool) bool { return false }
