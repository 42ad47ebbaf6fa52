package pinger

import (
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

type followerLag = nodehealth.FollowerLag

// relayedLags holds what other leaders have said of their followers in their latest pings. A new controller needs it for
// the leaders that it cannot hear from.
type relayedLags map[model.NodeID]heardLags

type heardLags struct {
	lags []followerLag
	at   time.Time
}

// record keeps the sender's own lags from a ping.
func (r relayedLags) record(q *wire.BrokerHeartbeatRequest, now time.Time) {
	own := slices.DeleteFunc(slices.Clone(q.Lags), func(l followerLag) bool { return l.LeaderID != q.BrokerID })
	r[model.NodeID(q.BrokerID)] = heardLags{own, now}
}

// appendTo adds the lags that this broker has heard of since the given time.
func (r relayedLags) appendTo(out []followerLag, since time.Time) []followerLag {
	maps.DeleteFunc(r, func(_ model.NodeID, h heardLags) bool { return h.at.Before(since) })
	for _, h := range r {
		out = append(out, h.lags...)
	}
	return out
}
