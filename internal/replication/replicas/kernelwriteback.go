package replicas

import (
	"context"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// canary reads from a disk while its scheduler wants that, which makes the kernel throttle its own writeback. It has a
// goroutine only meanwhile.
type canary struct {
	disk    *disk
	running atomic.Bool
}

// startIfWanted is called after each live write.
func (c *canary) startIfWanted() {
	if !c.running.Load() && c.disk.device.WantsCanary() && c.running.CompareAndSwap(false, true) {
		c.disk.owner.tasks.start(c.run)
	}
}

func (c *canary) run(ctx context.Context) {
	defer c.running.Store(false)
	for d := c.disk; ctx.Err() == nil && d.failure() == nil && d.device.WantsCanary(); {
		d.dir.ReadFromDevice()
		backoff.Sleep(ctx, iosched.CanaryInterval)
	}
}
