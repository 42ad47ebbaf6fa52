//go:build unix

package process

import (
	"context"
	"os"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// awaitParentExit reports whether the parent ended before ctx did. It polls, because Linux sends its parent-death signal when
// the starting thread ends, which in a JVM can be long before the process does.
func awaitParentExit(ctx context.Context, parent int) bool {
	for os.Getppid() == parent {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return true
}
