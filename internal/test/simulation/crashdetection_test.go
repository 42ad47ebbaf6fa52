package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// When a broker process crashes, other brokers take over its partitions and acknowledge records long before its
// session expires.
func TestCrashIsDetectedBeforeSessionTimeout(t *testing.T) {
	f := func(name string, within time.Duration, controls bool) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := NewCluster(2, 3, clusterLog(t))
				if err = cmp.Or(err, c.AddWriter(30), c.Settle()); err != nil {
					t.Fatal(err)
				}
				w := c.writers[0]
				n, err := c.controller(w)
				if err != nil {
					t.Fatal(err)
				}
				if !controls {
					n = c.nodes[(slices.Index(c.nodes, n)+1)%len(c.nodes)]
				}
				id := int32(n.current.broker.NodeID())
				n.crash(kill, 0)
				began := time.Now()
				w.seeds = slices.DeleteFunc(slices.Clone(c.seeds), func(at string) bool { return at == n.address() })
				for _, other := range c.nodes {
					if other == n {
						continue
					}
					for err := w.checkLeadersExcept(other, id); err != nil; err = w.checkLeadersExcept(other, id) {
						if time.Since(began) > recoveryTimeout {
							t.Fatal(err)
						}
						time.Sleep(time.Millisecond)
					}
				}
				for i := range w.parts {
					if err := w.produce(i); err != nil {
						t.Fatal(err)
					}
				}
				took := time.Since(began)
				if t.Logf("all partitions are writable after %v", took); took > within {
					t.Errorf("all partitions are writable only after %v", took)
				}
				n.start(1)
				if err := cmp.Or(n.await(), c.Settle(), c.Finish()); err != nil {
					t.Error(err)
				}
			})
		})
	}
	f("broker", 2*time.Second, false) // Half a second, plus the backoff of a client that retried too early.
	f("controller", 4*time.Second, true)
}

// checkLeadersExcept checks that a node knows a leader other than gone for every partition.
func (w *writer) checkLeadersExcept(at *node, gone int32) error {
	m, err := w.describe(at.address())
	if err != nil {
		return err
	}
	for _, p := range m.Topics[0].Partitions {
		if p.LeaderID == gone || p.ErrorCode != 0 {
			return fmt.Errorf("%s: partition %d has leader %d, %w", at.name, p.PartitionIndex, p.LeaderID, wire.ErrorCode(p.ErrorCode))
		}
	}
	return nil
}
