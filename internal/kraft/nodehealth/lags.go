package nodehealth

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// maxNamedPartitions limits a leader's lags to 64 KiB of each ping. A lag whose partitions do not fit applies to all.
const maxNamedPartitions = 16 << 10

// negligibleLag is the lag that a healthy follower stays below, even in a distant rack.
const negligibleLag = 250 * time.Millisecond

// Lags holds the time span of the acks=1 records that each follower of a partition lacks. A leader does not wait for a
// follower that is slow or cut off, so it tells the controller instead.
type Lags = map[model.NodeID]time.Duration

// FollowerLag is a follower's lag in some partitions, as a ping carries it.
type FollowerLag = wire.BrokerHeartbeatRequestFollowerLag

// PartitionKey names a partition in a ping. Topic IDs are random, and partitions with the same key only share their lags.
func PartitionKey(topic model.TopicID, index int32) int32 {
	return int32(binary.BigEndian.Uint32(topic[:])) + index
}

// AppliesTo reports whether a lag is for the partition with the given key.
func AppliesTo(l FollowerLag, key int32) bool {
	if l.Partitions == nil {
		return true
	}
	_, isNamed := slices.BinarySearch(l.Partitions.Keys, key)
	return isNamed
}

// LagReport collects the lags of one leader. A follower's partitions share an entry if their lags are within a factor of two.
type LagReport struct {
	Leader model.NodeID
	// HoldsLease leaves out negligible lags. Without a lease the leader acknowledges nothing early, so even one missing batch counts.
	HoldsLease bool
	entries    []FollowerLag
}

// magnitude has a step at 750 ms, so that sharing an entry takes no partition past the lag for which a failover waits.
func magnitude(lagMillis int32) int { return bits.Len32(uint32(lagMillis-1) / 375) }

// Add includes a follower's lag in the partition with the given key.
func (r *LagReport) Add(key int32, follower model.NodeID, lag time.Duration) {
	if r.HoldsLease && lag < negligibleLag {
		return
	}
	added := FollowerLag{LeaderID: int32(r.Leader), FollowerID: int32(follower), LagMs: max(1, Milliseconds(lag))}
	i := slices.IndexFunc(r.entries, func(l FollowerLag) bool {
		return l.FollowerID == added.FollowerID && magnitude(l.LagMs) == magnitude(added.LagMs)
	})
	if i < 0 {
		added.Partitions = new(wire.BrokerHeartbeatRequestLagPartitions)
		i, r.entries = len(r.entries), append(r.entries, added)
	}
	l := &r.entries[i]
	l.LagMs, l.Partitions.Keys = max(l.LagMs, added.LagMs), append(l.Partitions.Keys, key)
}

// Entries returns the report for a ping. The longest lags come first, because it matters most where they apply.
func (r *LagReport) Entries() []FollowerLag {
	entries, room := slices.Clone(r.entries), maxNamedPartitions
	slices.SortFunc(entries, func(a, b FollowerLag) int { return int(b.LagMs - a.LagMs) })
	for i, l := range entries {
		if keys := l.Partitions.Keys; len(keys) <= room {
			slices.Sort(keys)
			room -= len(keys)
		} else {
			entries[i].Partitions = nil
		}
	}
	return entries
}

// Lags returns the lags that a leader has last reported for the partition with the given key. If it has sent no ping in
// this term, as when it was the previous controller, they come from the brokers that it has pinged.
func (j *Judge) Lags(leader model.NodeID, key int32) Lags {
	sources, lags := j.nodes, Lags{}
	if n := j.nodes[leader]; n != nil && n.lease() > 0 {
		sources = map[model.NodeID]*node{leader: n}
	}
	for _, n := range sources {
		if n.lease() == 0 { // It sends no pings, or no longer does.
			continue
		}
		for _, l := range n.report.Lags {
			if id := model.NodeID(l.FollowerID); model.NodeID(l.LeaderID) == leader && AppliesTo(l, key) {
				lags[id] = max(lags[id], millis(l.LagMs))
			}
		}
	}
	return lags
}
