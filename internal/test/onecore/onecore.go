// Package onecore shortens the quick run of tests that use virtual time.
package onecore

import (
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

// Main runs tests on one processor, which saves a third of their CPU time: simulated nodes mostly wait for each other, and a
// second processor spins. A full run, with BARNABAS_WORLDS, keeps all processors for their interleavings.
func Main(m *testing.M) {
	if os.Getenv("BARNABAS_RUNTIME_SEED") != "" { // A garbage collection would keep the seed from repeating its run.
		os.Exit(m.Run())
	}
	if os.Getenv("BARNABAS_WORLDS") == "" {
		runtime.GOMAXPROCS(1)
	}
	// The heap is small, so collecting less often saves about a tenth more. The limit is for the few tests with much data.
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(2 << 30)
	os.Exit(m.Run())
}
