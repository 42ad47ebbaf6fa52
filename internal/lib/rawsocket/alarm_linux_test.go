//go:build !race

package rawsocket

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsAreRawOnlyShortlyAfterAnOrdinaryOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a alarm
		var lastOrdinary time.Time
		countRaw := func(pause time.Duration) (raw int) {
			for range 1000 {
				if time.Sleep(pause); !a.allowsRawCall() {
					lastOrdinary = time.Now()
				} else if raw++; time.Since(lastOrdinary) > alarmDelay {
					t.Fatalf("a call is raw %v after the monitor was woken", time.Since(lastOrdinary))
				}
			}
			return raw
		}
		if raw := countRaw(alarmDelay / 100); raw < 900 {
			t.Errorf("a busy node made only %d raw calls", raw)
		}
		time.Sleep(alarmDelay)
		if raw := countRaw(alarmDelay / 2); raw > 0 {
			t.Errorf("a quiet node made %d raw calls", raw)
		}
	})
}
