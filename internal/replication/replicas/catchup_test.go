package replicas

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A replica uses a separate fetcher until it has caught up, and joins the ISR even though producers never pause.
func TestCatchUpUsesSeparateFetcher(t *testing.T) {
	for _, mode := range []string{"isr", "chain"} {
		t.Run(mode, func(t *testing.T) {
			withCluster(t, 3, func(c *testCluster) {
				c.create("x", 3, map[string]string{"replication.mode": mode})
				for i := range 300 {
					c.append("x", int32(i%3), fmt.Sprint(i))
				}
				c.awaitConvergence("x", 10*time.Second)
				c.kill(3, false)
				c.node(3).fs = vfs.NewMem()
				time.Sleep(20 * time.Second) // Wait for the node's broker session to expire.
				before := c.catchUpRequests.Load()
				c.start(3)
				inSync := func() bool {
					for i := range int32(3) {
						if len(c.assignment("x", i).ISR) < 3 {
							return false
						}
					}
					return true
				}
				began := time.Now()
				for i := 0; !inSync(); i++ {
					c.append("x", int32(i%3), "and on")
					time.Sleep(time.Millisecond)
					if time.Since(began) > time.Minute {
						t.Fatal("not in sync after a minute")
					}
				}
				if c.catchUpRequests.Load() == before {
					t.Error("the catch-up connection was not used")
				}
				c.awaitConvergence("x", 10*time.Second)
				time.Sleep(time.Minute)
				synctest.Wait()
				for id := range model.NodeID(3) {
					if n := c.node(id + 1).fetchers.Status().CatchUpFetchers; n > 0 {
						t.Errorf("node %d still has %d catch-up fetchers", id+1, n)
					}
				}
			})
		})
	}
}
