//go:build !unix

package commitlog

import "math"

// descriptorLimit returns the process's limit on open file descriptors.
func descriptorLimit() int { return math.MaxInt }
