package simulation

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// fencingCounter counts the brokers that the controllers fence.
type fencingCounter struct {
	slog.Handler
	count *atomic.Int32
}

// Enabled implements slog.Handler.
func (fencingCounter) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (h fencingCounter) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "broker fenced") {
		h.count.Add(1)
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h fencingCounter) WithAttrs(a []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(a)
	return h
}

// starve lets a node communicate only in short turns between long pauses, like a process that waits for a CPU. The
// pauses grow during the first minute, to at most longest.
func (c *Cluster) starve(n *node, rng *rand.Rand, longest time.Duration, done <-chan struct{}) {
	for began := time.Now(); ; {
		limit := min(longest, time.Second+longest*(time.Since(began)/time.Second)/60)
		c.net.cut(link{n.name, ""})
		c.net.cut(link{"", n.name})
		time.Sleep(time.Duration(rng.Int64N(int64(limit))))
		c.net.heal(link{n.name, ""})
		c.net.heal(link{"", n.name})
		select {
		case <-done:
			return
		case <-time.After(300 * time.Millisecond):
		}
	}
}

// While the brokers are starved, the controller does not fence them in a loop, but still fences one that has failed.
// Afterwards, a failure takes a session timeout to detect, as before.
func TestStarvedBrokersAreNotFenced(t *testing.T) {
	withDedicatedControllers(t, 6, 1, func(t *testing.T, c *Cluster) {
		var fencings atomic.Int32
		controller := c.nodes[len(c.nodes)-1]
		must(t, controller.stop())
		controller.log = slog.New(fencingCounter{clusterLog(t), &fencings})
		controller.start(1)
		must(t, controller.await())
		must(t, c.AddWriter(6))
		must(t, c.Settle())
		timeToFence := func(n *node) time.Duration {
			id, began := n.current.broker.NodeID(), time.Now()
			n.crash(powerCut, 0)
			for !controller.current.broker.Image().Broker(id).Fenced && time.Since(began) < recoveryTimeout {
				time.Sleep(50 * time.Millisecond)
			}
			return time.Since(began)
		}

		done := make(chan struct{})
		var starving sync.WaitGroup
		for i, n := range c.nodes[1:6] {
			starving.Go(func() { c.starve(n, rand.New(rand.NewPCG(c.seed, uint64(i))), 15*time.Second, done) })
		}
		time.Sleep(3 * time.Minute)
		if n := fencings.Load(); n >= 5 { // Usually there is none. Fixed timeouts give more than 30.
			t.Errorf("%d fencings of brokers that were only slow", n)
		}
		if took := timeToFence(c.nodes[0]); took > 8*9*time.Second {
			t.Errorf("in the starved cluster, a broker without power is fenced after %v", took)
		}
		close(done)
		starving.Wait()
		c.nodes[0].start(2)
		must(t, c.nodes[0].await())
		must(t, c.Settle())

		time.Sleep(time.Minute)
		if took := timeToFence(c.nodes[1]); took > 10*time.Second {
			t.Errorf("after the starvation, a broker without power is fenced after %v", took)
		}
		c.nodes[1].start(3)
		must(t, c.nodes[1].await())
		must(t, c.writers[0].produce(0))
	})
}
