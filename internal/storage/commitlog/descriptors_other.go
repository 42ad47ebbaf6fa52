//go:build !unix

package commitlog

import "math"

// descriptors returns the process's limit on open file descriptors.
func descriptors() int { return math.MaxInt }
