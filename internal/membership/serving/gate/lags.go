package gate

import "github.com/barnabas-log/barnabas/internal/kraft/nodehealth"

// LedPartition is a partition that this node leads.
type LedPartition interface {
	// FollowerLags must not block.
	FollowerLags() nodehealth.Lags
}

// WatchLags includes a partition in [Gate.Lags] until its followers have caught up. Call it for each acknowledgement of an
// uncommitted record. key is its [nodehealth.PartitionKey].
func (g *Gate) WatchLags(p LedPartition, key int32) {
	if p.FollowerLags() != nil && g.State().UsesLeases() {
		g.lagging.LoadOrStore(p, key)
	}
}

// Lags returns the lags of this node's followers.
func (g *Gate) Lags() []nodehealth.FollowerLag {
	report := nodehealth.LagReport{Leader: g.State().Self}
	for watched, key := range g.lagging.Range {
		p := watched.(LedPartition)
		lags := p.FollowerLags()
		for id, lag := range lags {
			report.Add(key.(int32), id, lag)
		}
		if lags == nil {
			g.lagging.Delete(p)
			g.WatchLags(p, key.(int32)) // A follower may have fallen behind meanwhile.
		}
	}
	return report.Entries()
}
