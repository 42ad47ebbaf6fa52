package dafkacmd

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestProduceReportsThatAcknowledgementsHaveStopped(t *testing.T) {
	// f publishes a record each second for a minute.
	f := func(minAcks int, unacked func(published int) int, want int) {
		t.Helper()
		var out strings.Builder
		synctest.Test(t, func(*testing.T) {
			var published atomic.Int64
			defer watchAcks(&out, minAcks, &published, func() (records, bytes int) { return unacked(int(published.Load())), 0 })()
			time.Sleep(time.Second / 2)
			for range 60 {
				published.Add(1)
				time.Sleep(time.Second)
			}
		})
		if strings.Count(out.String(), "waiting for 2 stores") != want || want == 0 && out.Len() > 0 {
			t.Errorf("want %d reports: %q", want, &out)
		}
	}
	f(2, func(int) int { return 0 }, 0)
	f(2, func(n int) int { return n / 2 }, 0)
	f(2, func(n int) int { return n }, 1)
	f(2, func(n int) int { return n % 30 }, 2)
	f(-1, func(n int) int { return n }, 0)
}
