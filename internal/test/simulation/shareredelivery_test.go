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

// A fetch with MinBytes=0 waits for the share partition to load, but not for records.
func TestShareFetchWithoutMinBytes(t *testing.T) {
	withQueue(t, shareSetup(), func(t *testing.T, c *Cluster, w *writer) {
		w.putMany(t, 2)
		for i := range 6 { // The groups have different share coordinators, so some are on another node than the leader.
			fresh, resumed := fmt.Sprint("fresh", i), fmt.Sprint("resumed", i)
			w.newQueue(t, fresh, fromEarliest)
			s := w.join(t, fresh, "a")
			s.request.MinBytes, s.request.MaxWaitMs = 0, 20_000
			s.expect(t, fmt.Sprintf("0-%dx1", 2*i+1))

			w.newQueue(t, resumed)
			s = w.join(t, resumed, "a")
			s.request.MinBytes, s.request.MaxWaitMs = 0, 20_000
			began := time.Now()
			s.expect(t, "")
			s.expect(t, "")
			if waited := time.Since(began); waited > 10*time.Second {
				t.Errorf("two fetches without records took %v of virtual time", waited)
			}
			w.putMany(t, 2)
			s.request.ShareSessionEpoch = 0 // A new session loads the partition again.
			s.expect(t, fmt.Sprintf("%d-%dx1", 2*i+2, 2*i+3))
		}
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
