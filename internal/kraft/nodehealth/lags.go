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
	isClose := func(id model.NodeID) bool { return id != p.Leader && !slices.Contains(farBehind, id) }
	return len(p.ISR) > 1 && !slices.ContainsFunc(p.ISR, isClose)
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

// fencingRisksRecords reports whether fencing a silent broker could elect a replica that lacks acknowledged records. The
// broker then gets its whole session, as in Kafka, because its fault may pass.
func (j *Judge) fencingRisksRecords(image *metadata.Image, id model.NodeID, policy Policy, now time.Time) bool {
	farBehind := FarBehind(j.Lags(id))
	responds := func(n model.NodeID) bool { return n != id && !j.isSilent(n, now) }
	canSucceed := func(n model.NodeID) bool { return responds(n) && !slices.Contains(farBehind, n) }
	return anyPartition(image, func(t *metadata.Topic, p *metadata.Partition) bool {
		if !slices.Contains(p.ISR, id) {
			return false
		}
		if slices.ContainsFunc(p.ISR, responds) {
			return p.Leader == id && !slices.ContainsFunc(p.ISR, canSucceed)
		}
		// A silent ISR is emptied as a whole. The first electable replica to return would lead, even one that is fenced now.
		isOutOfSync := func(n model.NodeID) bool { return !slices.Contains(p.ISR, n) && !slices.Contains(p.Adding, n) }
		lags := func(n model.NodeID) bool { return j.Lags(p.Leader)[n] > maxFailoverLag }
		return len(p.ELR) > 0 || slices.ContainsFunc(p.ISR, lags) || slices.ContainsFunc(p.Replicas, isOutOfSync) && policy.ElectsUnclean(t)
	})
}

func (j *Judge) isSilent(id model.NodeID, now time.Time) bool {
	return j.nodes[id] == nil || j.IsFailing(id, now) || now.Sub(j.nodes[id].heardAt) > maxPingGap
}
