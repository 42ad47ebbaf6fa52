//go:build !unix

package main

// forbidCore does nothing on systems without core files.
func forbidCore() {}
