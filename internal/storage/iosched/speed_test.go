package iosched

import (
	"testing"
	"time"
)

func TestDiskThatSlowsDownCountsAsSlow(t *testing.T) {
	const slowWrite = 2 * fastWrite
	var s Policy
	for i, step := range []struct {
		bytes    int64
		latency  time.Duration
		times    int
		wantFast bool
	}{
		{smallWrite, fastWrite, 100, false},
		{smallWrite, fastWrite / 2, 1, true},
		{smallWrite, time.Second, slowWritesInARow - 1, true},
		{smallWrite, fastWrite, 100, true},
		{smallWrite, slowWrite, slowWritesInARow - 1, true},
		{smallWrite, slowWrite, 1, false},
		{smallWrite, fastWrite / 2, 1, true},
		{MaxWindow, time.Second, 2 * slowWritesInARow, true},
	} {
		for range step.times {
			s.ObserveWrite(step.bytes, step.latency)
		}
		if s.isFast() != step.wantFast {
			t.Errorf("step %d: want fast=%v", i, step.wantFast)
		}
	}
}
