package simulation

import (
	"fmt"
	"testing"
	"time"

	sp "github.com/barnabas-log/barnabas/internal/share/sharepartition"
)

func TestFirstShareFetchFixesTheStartWithoutWaiting(t *testing.T) {
	withQueue(t, shareSetup(), func(t *testing.T, c *Cluster, w *writer) {
		w.putMany(t, 2)
		w.newQueue(t, "g")
		s := w.join(t, "g", "a")
		s.request.MaxWaitMs = 0
		s.expect(t, "")
		w.putMany(t, 10)
		s.request.MaxWaitMs = 5000
		s.expect(t, "2-11x1")
	})
}

// The backoff doubles up to its limit, holds back no other record, and outlasts the group's only session.
func TestShareRedeliveryBackoff(t *testing.T) {
	withQueue(t, shareSetup(), func(t *testing.T, c *Cluster, w *writer) {
		w.putMany(t, 2)
		w.newQueue(t, "g", fromEarliest, "share.redelivery.backoff.ms=4000", "share.redelivery.backoff.max.ms=11000")
		s := w.join(t, "g", "a")
		s.request.MaxRecords = 1
		s.expect(t, "0-0x1")
		s.expect(t, "1-1x1", acknowledge(0, 0, sp.Release))
		ack := acknowledge(1, 1, sp.Accept)
		for i, backoffMs := range []int32{4000, 8000, 11000} {
			s.request.MaxWaitMs = backoffMs - 1000
			s.expect(t, "", ack)
			s.request.MaxWaitMs, ack = 2000, acknowledge(0, 0, sp.Release)
			s.expect(t, fmt.Sprint("0-0x", i+2))
		}
		s.conn.Close()
		time.Sleep(9 * time.Second)
		s = w.join(t, "g", "b")
		s.expect(t, "")
		s.request.MaxWaitMs = 3000
		s.expect(t, "0-0x5")
	})
}
