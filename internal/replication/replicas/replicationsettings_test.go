package replicas

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// What a follower asks for, how long it waits for an answer, and how long it leaves a leader
// alone that gives none.
func TestFetchSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, vfs.NewMem(), "replica.fetch.min.bytes=11", "replica.fetch.max.bytes=12", "replica.fetch.response.max.bytes=13",
			"replica.fetch.wait.max.ms=1400", "replica.fetch.backoff.ms=7000", "replica.socket.timeout.ms=16000")
		var sent []*wire.FetchRequest
		var times []time.Duration
		began := time.Now()
		w.optionHooks = append(w.optionHooks, func(o *Options) {
			o.SendToBroker = func(ctx context.Context, _ model.NodeID, q wire.Request) (wire.Response, error) {
				sent = append(sent, q.(*wire.FetchRequest))
				times = append(times, time.Since(began))
				<-ctx.Done()
				return nil, context.Cause(ctx)
			}
		})
		w.start()
		w.createOn("x", 2, 1)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
		defer cancel()
		w.fetchers.mu.of[source{peer: 2}].run(ctx)
		q := sent[0]
		if got := []int32{q.MinBytes, q.Topics[0].Partitions[0].PartitionMaxBytes, q.MaxBytes, q.MaxWaitMs}; got[0] != 11 || got[1] != 12 || got[2] != 13 || got[3] != 1400 {
			t.Errorf("asks with %v", got)
		}
		if took := times[1] - times[0]; took != 16*time.Second+initialBackoff {
			t.Errorf("asks again after %v", took)
		}
		if n := len(times); times[n-1]-times[n-2] != 23*time.Second {
			t.Errorf("at last it asks again after %v", times[n-1]-times[n-2])
		}
	})
}

// A follower that lags for longer than replica.lag.time.max.ms leaves the ISR, even though its broker is alive.
func TestLagSetting(t *testing.T) {
	withCluster(t, 2, func(c *testCluster) {
		c.create("x", 1, nil)
		c.append("x", 0, "a")
		c.awaitConvergence("x", 10*time.Second)
		c.setNetworkFault(func(from, to model.NodeID) error {
			if from == 2 && to == 1 {
				return errNetwork
			}
			return nil
		})
		time.Sleep(time.Second)
		c.append("x", 0, "b")
		began := time.Now()
		for len(c.assignment("x", 0).ISR) > 1 && time.Since(began) < time.Minute {
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(began); took < 3*time.Second || took > 6*time.Second {
			t.Errorf("the follower left the ISR after %v", took)
		}
	}, "replica.lag.time.max.ms=4000")
}
