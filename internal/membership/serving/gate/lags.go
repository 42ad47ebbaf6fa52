package gate

import "github.com/barnabas-log/barnabas/internal/kraft/nodehealth"

// LedPartition is a partition that this node leads.
type LedPartition interface {
	// FollowerLags must not wait for a disk.
	FollowerLags() nodehealth.Lags
}

// WatchLags includes a partition in [Gate.Lags] until its followers have caught up. Call it for each acknowledgement of an
// uncommitted record. key is its [nodehealth.PartitionKey].
func (g *Gate) WatchLags(p LedPartition, key int32) {
	if _, isWatched := g.lagging.Load(p); !isWatched && g.State().UsesLeases() {
		g.lagging.Store(p, key)
	}
}

// Lags returns the lags of this node's followers.
func (g *Gate) Lags(holdsLease bool) []nodehealth.FollowerLag {
	report := nodehealth.LagReport{Leader: g.State().Self, HoldsLease: holdsLease}
	for p, key := range g.lagging.Range {
		g.lagging.Delete(p) // This comes first, so that an acknowledgement meanwhile watches it again.
		for id, lag := range p.(LedPartition).FollowerLags() {
			report.Add(key.(int32), id, lag)
			g.WatchLags(p.(LedPartition), key.(int32))
		}
	}
	return report.Entries()
}
