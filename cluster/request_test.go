package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// After the context ends, the error has the last failure and also matches the context's error.
func TestRetryTimeoutKeepsLastError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := cluster.Retry(ctx, func() error {
		cancel()
		return wire.LeaderNotAvailable
	})
	if !errors.Is(err, wire.LeaderNotAvailable) || !errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%#v", err)
	}
	if err.Error() != wire.LeaderNotAvailable.Error() {
		t.Errorf("got %q", err)
	}
}
