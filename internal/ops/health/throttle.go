package health

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A replication throttle (KIP-73) applies where a broker has a rate, and the topic lists that broker's replica.
const (
	leaderRateKey         = "leader.replication.throttled.rate"
	followerRateKey       = "follower.replication.throttled.rate"
	throttledLeadersKey   = "leader.replication.throttled.replicas"
	throttledFollowersKey = "follower.replication.throttled.replicas"
)

// Throttle describes the replication throttles of partitions that are not moving.
type Throttle struct {
	// IsDelaying says that they apply to running replicas that are out of sync. The other fields then cover only those.
	IsDelaying bool
	topics     []string
	lowestRate int64
}

// String names the topics and the rate.
func (t *Throttle) String() string {
	effect := "would delay replicas that fall out of sync"
	if t.IsDelaying {
		effect = "delays replicas that are out of sync"
	}
	return fmt.Sprintf("a replication throttle of %s/s %s (%s)", units.FormatBytes(float64(t.lowestRate)), effect, phrase.List(t.topics))
}

// Remedy says how to remove the throttle, wherever its rates are set.
func (t *Throttle) Remedy() string {
	return fmt.Sprintf("if it is left over from a move, run 'barnabas config unset topic %s %s %s'%s", t.topics[0], throttledLeadersKey, throttledFollowersKey,
		phrase.If(len(t.topics) > 1, ", and likewise for the other topics"))
}

func (t *Throttle) add(topic string, rate int64) {
	if n := len(t.topics); n == 0 || t.topics[n-1] != topic {
		t.topics = append(t.topics, topic)
	}
	t.lowestRate = min(t.lowestRate, rate)
}

// Throttle returns nil if there is none, and before [Cluster.Assess].
func (h *Cluster) Throttle() *Throttle { return h.throttle }

// throttleWarnings leaves out a throttle that delays nothing, because an operator may want it for good.
func (h *Cluster) throttleWarnings() []string {
	if h.throttle == nil || !h.throttle.IsDelaying {
		return nil
	}
	return []string{h.throttle.String() + "; " + h.throttle.Remedy()}
}

func (h *Cluster) findThrottles(meta *wire.MetadataResponse, brokers []brokerSettings) {
	idle, delaying := &Throttle{lowestRate: config.Unlimited}, &Throttle{IsDelaying: true, lowestRate: config.Unlimited}
	for _, t := range meta.Topics {
		if t.Name == nil {
			continue
		}
		s := h.topics[*t.Name]
		for _, p := range t.Partitions {
			if _, isMoving := h.adding[model.Partition{Topic: *t.Name, Index: p.PartitionIndex}]; isMoving || p.LeaderID < 0 {
				continue
			}
			leaderRate := throttledRate(brokers, leaderRateKey, s.throttledLeaders, p.PartitionIndex, p.LeaderID)
			for _, id := range p.ReplicaNodes {
				switch rate := min(leaderRate, throttledRate(brokers, followerRateKey, s.throttledFollowers, p.PartitionIndex, id)); {
				case id == p.LeaderID || rate == config.Unlimited:
				case slices.Contains(p.IsrNodes, id) || h.Node(id).Fenced || h.Node(id).Demotion != nil:
					idle.add(*t.Name, rate)
				default:
					delaying.add(*t.Name, rate)
				}
			}
		}
	}
	if h.throttle = nil; delaying.topics != nil {
		h.throttle = delaying
	} else if idle.topics != nil {
		h.throttle = idle
	}
}

// throttledRate returns a node's rate if a topic's list names its replica, and otherwise config.Unlimited.
func throttledRate(brokers []brokerSettings, rateKey, list string, partition, node int32) int64 {
	if !config.IsThrottled(list, partition, node) {
		return config.Unlimited
	}
	for _, b := range brokers {
		if b.id != model.NodeID(node) {
			continue
		}
		if rate, err := strconv.ParseInt(b.values[rateKey], 10, 64); err == nil {
			return rate
		}
	}
	return config.Unlimited
}
