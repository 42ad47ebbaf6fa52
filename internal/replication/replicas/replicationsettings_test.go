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
