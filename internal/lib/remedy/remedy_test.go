package remedy

import (
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

func TestClientsRetryWhatJavaRetries(t *testing.T) {
	for _, code := range wire.ErrorCodes() {
		// Java handles REBOOTSTRAP_REQUIRED in its network layer, so it needs no retriable exception.
		if want := code.Retriable() || code == wire.RebootstrapRequired; For(code).Retries() != want {
			t.Errorf("%v: action %d, want retries: %t", code, For(code), want)
		}
	}
}
