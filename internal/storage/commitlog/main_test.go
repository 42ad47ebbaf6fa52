package commitlog

import (
	"os"
	"runtime/debug"
	"testing"
)

// These tests make much garbage on a small heap, so collecting less often saves nearly half of their CPU time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	debug.SetMemoryLimit(2 << 30)
	os.Exit(m.Run())
}
