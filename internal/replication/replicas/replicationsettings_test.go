package replicas

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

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

// A leader's partitions are spread over num.replica.fetchers fetchers, also after a change at runtime.
func TestFetcherCount(t *testing.T) {
	const partitions = 24
	withCluster(t, 3, func(c *testCluster) {
		c.create("x", partitions, nil)
		for _, fetchers := range []int{3, 2} {
			if fetchers == 2 {
				changed := c.config(1)
				changed.Cluster.Fetch.Fetchers = fetchers
				c.node(1).Reconfigure(changed)
			}
			for i := range int32(partitions) {
				c.append("x", i, "a")
			}
			c.awaitConvergence("x", 10*time.Second)
			time.Sleep(time.Second)
			if got := c.node(1).fetchers.Status().Fetchers; got != 2*fetchers {
				t.Errorf("%d fetchers for two leaders, want %d for each", got, fetchers)
			}
		}
	}, "num.replica.fetchers=3")
}
