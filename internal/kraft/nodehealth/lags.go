package nodehealth

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// maxFailoverLag is the longest lag that a leader's own fault explains. It stops acknowledging within a PingInterval.
const maxFailoverLag = 3 * PingInterval / 2

// Lags holds, for the followers of one leader, the time span of the acks=1 records that each lacks in its worst partition.
// A leader does not wait for a follower that is slow or cut off, so it tells the controller instead.
type Lags = map[model.NodeID]time.Duration

// FarBehind returns the followers that node health does not replace the leader with, in order.
func FarBehind(l Lags) (ids []model.NodeID) {
	for id, lag := range l {
		if lag > maxFailoverLag {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// KeepsLeader reports whether a partition has successors, but all of them are far behind. Node health then leaves the
// leader in place, as Kafka would, because its fault may pass.
func KeepsLeader(p *metadata.Partition, farBehind []model.NodeID) bool {
	successors := p.ISR
	if len(successors) < 2 {
		successors = p.ELR
	}
	isClose := func(id model.NodeID) bool { return id != p.Leader && !slices.Contains(farBehind, id) }
	return len(successors) > 0 && !slices.ContainsFunc(successors, isClose)
}

// Lags returns the lags that a leader has last reported. If it has sent no ping in this term, as when it was the previous
// controller, they come from the brokers that it has pinged.
func (j *Judge) Lags(leader model.NodeID) Lags {
	sources, lags := j.nodes, Lags{}
	if n := j.nodes[leader]; n != nil && n.lease() > 0 {
		sources = map[model.NodeID]*node{leader: n}
	}
	for _, n := range sources {
		if n.lease() == 0 { // It sends no pings, or no longer does.
			continue
		}
		for _, l := range n.report.Lags {
			if id := model.NodeID(l.FollowerID); model.NodeID(l.LeaderID) == leader {
				lags[id] = max(lags[id], millis(l.LagMs))
			}
		}
	}
	return lags
}

// isKeptAsLeader reports whether [KeepsLeader] holds for any partition that a broker leads.
func (j *Judge) isKeptAsLeader(image *metadata.Image, id model.NodeID) bool {
	// A fenced follower is not elected, even if it is in the ELR.
	farBehind := slices.DeleteFunc(FarBehind(j.Lags(id)), func(n model.NodeID) bool { return image.Broker(n) == nil || image.Broker(n).Fenced })
	return len(farBehind) > 0 && anyPartition(image, func(p *metadata.Partition) bool { return p.Leader == id && KeepsLeader(p, farBehind) })
}
