// Package seeds says how many seeded worlds a test plays. It knows nothing of
// what happens in them.
package seeds

import (
	"os"
	"strconv"
)

// Count is how many worlds to play where n is usual: $BARNABAS_WORLDS times as
// many, and a tenth under the race detector. There each costs ten times as much,
// and a race that is in the code is in the first ones.
func Count(n int) int {
	if times, err := strconv.Atoi(os.Getenv("BARNABAS_WORLDS")); err == nil && times > 1 {
		n *= times
	}
	return max(n/share, min(n, 1))
}
