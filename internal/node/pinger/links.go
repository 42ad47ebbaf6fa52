package pinger

import (
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// fanOut is how many brokers with healthy links are pinged at a time. They take turns, so that the number of pings grows
// no faster than the cluster.
const fanOut = 4

// links holds the results of a broker's pings.
type links struct {
	to   map[model.NodeID]*link
	turn int
	// Some node has answered in every lease between connectedAt and answeredAt.
	connectedAt, answeredAt time.Time
}

// link holds the results of the pings to one incarnation of a node.
type link struct {
	node    model.NodeID
	epoch   int64
	leaseMs int32
	meter   nodehealth.Meter
	// unansweredSince is the time of the first ping since the last response, or zero.
	unansweredSince time.Time
	answeredAt      time.Time
	// isCurrent says that the node had its turn in the latest round.
	isCurrent, isInFlight bool
	dialing               dialing
}

func (l *link) isSuspect() bool { return !l.unansweredSince.IsZero() || l.meter.SlowFor() > 0 }

// begin starts a round, and returns the links on which to send a ping.
func (all *links) begin(image *metadata.Image, self, controller model.NodeID, voters []model.NodeID, now time.Time) (due []*link) {
	maps.DeleteFunc(all.to, func(id model.NodeID, l *link) bool { return image.Node(id) == nil || image.Node(id).Epoch != l.epoch })
	for _, l := range all.to {
		l.isCurrent = false
	}
	// Each broker starts with the one after itself, so that all are pinged equally often.
	brokers := slices.DeleteFunc(image.Brokers(), func(b *metadata.Broker) bool { return b.Fenced && b.ID != self })
	own := max(0, slices.IndexFunc(brokers, func(b *metadata.Broker) bool { return b.ID == self }))
	others := slices.DeleteFunc(slices.Concat(brokers[own:], brokers[:own]), func(b *metadata.Broker) bool { return b.ID == self || b.ID == controller })
	all.turn += fanOut
	for i, b := range others {
		l := all.linkTo(b)
		l.isCurrent = l.isSuspect() || (i+all.turn)%len(others) < fanOut
	}
	for _, n := range image.Nodes() {
		isLiveVoter := slices.Contains(voters, n.ID) && (image.Broker(n.ID) == nil || !n.Fenced)
		if n.ID != self && (n.ID == controller || isLiveVoter) {
			all.linkTo(n).isCurrent = true
		}
	}
	for _, l := range all.to {
		switch {
		case !l.isCurrent:
			l.unansweredSince = time.Time{}
		case !l.isInFlight:
			if l.unansweredSince.IsZero() {
				l.unansweredSince = now
			}
			l.isInFlight, due = true, append(due, l)
		}
	}
	return due
}

func (all *links) linkTo(n *metadata.Broker) *link {
	if all.to[n.ID] == nil {
		all.to[n.ID] = &link{node: n.ID, epoch: n.Epoch}
	}
	return all.to[n.ID]
}

// answered records a response that has just arrived.
func (all *links) answered(l *link, sent time.Time, peerLeaseMs int32, lease time.Duration) {
	now := time.Now()
	l.meter.AddPing(now.Sub(sent), now)
	l.unansweredSince, l.answeredAt, l.leaseMs, l.dialing = time.Time{}, now, peerLeaseMs, dialing{}
	if now.Sub(all.answeredAt) > lease {
		all.connectedAt = now
	}
	all.answeredAt = now
}

// majoritySince returns the latest time since which most voters have answered, if they ever have.
func (all *links) majoritySince(self model.NodeID, voters []model.NodeID, now time.Time) (time.Time, bool) {
	var times []time.Time
	for _, id := range voters {
		if id == self {
			times = append(times, now)
		} else if l := all.to[id]; l != nil && !l.answeredAt.IsZero() {
			times = append(times, l.answeredAt)
		}
	}
	majority := len(voters)/2 + 1
	if len(times) < majority {
		return time.Time{}, false
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[len(times)-majority], true
}

func (all *links) connectedFor() time.Duration { return all.answeredAt.Sub(all.connectedAt) }

// report describes the links of the latest round. A node whose address is not known has not been asked, and is left out.
func (all *links) report(image *metadata.Image, self model.NodeID, now time.Time) (out []wire.BrokerHeartbeatRequestLinkObservation) {
	for _, l := range all.to {
		if !l.isCurrent || l.dialing.awaitsAddress(now) || l.mayHaveOldAddress(now) && !follows(image, self, l.node) {
			continue
		}
		o := wire.BrokerHeartbeatRequestLinkObservation{
			NodeID: int32(l.node), BrokerEpoch: l.epoch, LeaseMs: l.leaseMs,
			LatencyMicros: l.meter.Latency().Microseconds(), SlowForMs: nodehealth.Milliseconds(l.meter.SlowFor()),
		}
		if !l.unansweredSince.IsZero() {
			o.UnansweredMs = nodehealth.Milliseconds(now.Sub(l.unansweredSince))
		}
		out = append(out, o)
	}
	return out
}
