//go:build !unix

package commitlog

import "math"

// descriptors is how many files and connections the process may have open.
func descriptors() int { return math.MaxInt }
