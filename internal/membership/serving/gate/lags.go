package gate

import "github.com/barnabas-log/barnabas/internal/kraft/nodehealth"

// LedPartition is a partition that this node leads.
type LedPartition interface {
	// FollowerLags must not block.
	FollowerLags() nodehealth.Lags
}

// WatchLags includes a partition in [Gate.Lags] until its followers have caught up. Call it for each acknowledgement of an
// uncommitted record.
func (g *Gate) WatchLags(p LedPartition) {
	if p.FollowerLags() != nil && g.State().UsesLeases() {
		g.lagging.LoadOrStore(p, nil)
	}
}

// Lags returns the lags of this node's followers.
func (g *Gate) Lags() nodehealth.Lags {
	all := nodehealth.Lags{}
	for key := range g.lagging.Range {
		p := key.(LedPartition)
		lags := p.FollowerLags()
		for id, lag := range lags {
			all[id] = max(all[id], lag)
		}
		if lags == nil {
			g.lagging.Delete(p)
			g.WatchLags(p) // A follower may have fallen behind meanwhile.
		}
	}
	return all
}
