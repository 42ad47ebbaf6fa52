package partition

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// FollowerLags returns the result of isr.Replica.Lags, which the caller must not change. It takes no lock, because a hung
// disk may hold it.
func (p *Partition) FollowerLags() map[model.NodeID]time.Duration {
	if lags := p.lags.Load(); lags != nil {
		return *lags
	}
	return nil
}

func (p *Partition) publishLagsLocked() {
	if lags := p.mu.replica.Lags(); lags != nil && !p.mu.closed && p.mu.failed == nil {
		p.lags.Store(new(lags))
	} else if p.lags.Load() != nil {
		p.lags.Store(nil)
	}
}

// reviewLagsLocked is for the events that can only end a lag, which are all but appends.
func (p *Partition) reviewLagsLocked() {
	if p.lags.Load() != nil {
		p.publishLagsLocked()
	}
}
