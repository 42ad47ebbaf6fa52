// Package onecore saves CPU time in tests that start many nodes, above all in virtual time.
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
	CollectLessOften()
	os.Exit(m.Run())
}

// CollectLessOften saves about a tenth of the CPU time of tests that start many nodes, whose heap is small. Tests in real time call it
// in place of [Main], because their nodes could miss timeouts on one processor of a busy machine.
func CollectLessOften() {
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(2 << 30) // For the few tests with much data.
}
