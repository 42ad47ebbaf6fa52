//go:build !unix

package process

// DisableCoreDumps does nothing on systems without core files.
func DisableCoreDumps() {}
