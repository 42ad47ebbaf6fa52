package main

import (
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// A broker is no target for reassignments only if none of its log directories has space.
func TestAllFull(t *testing.T) {
	type dirs = []wire.DescribeLogDirsResponseDescribeLogDirsResult
	f := func(name string, d dirs, want bool) {
		t.Helper()
		if got := allFull(d); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	f("full", dirs{{UsableBytes: 0}}, true)
	f("full and offline", dirs{{UsableBytes: 0}, {ErrorCode: int16(wire.KafkaStorageError), UsableBytes: -1}}, true)
	f("one of two has space", dirs{{UsableBytes: 0}, {UsableBytes: 1 << 30}}, false)
	f("free space is unknown", dirs{{UsableBytes: -1}}, false)
	f("nothing is described", nil, false)
}
