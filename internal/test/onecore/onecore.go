// Package onecore shortens the quick run of tests that use virtual time.
package onecore

import (
	"os"
	"runtime"
	"testing"
)

// Main runs tests on one processor, which saves a third of their CPU time: simulated nodes mostly wait for each other, and a
// second processor spins. A full run, with BARNABAS_WORLDS, keeps all processors for their interleavings.
func Main(m *testing.M) {
	if os.Getenv("BARNABAS_WORLDS") == "" {
		runtime.GOMAXPROCS(1)
	}
	os.Exit(m.Run())
}
