package nodehealth

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// PingInterval is the time between a broker's pings.
	PingInterval = 500 * time.Millisecond
	// maxPingGap is the longest time between the pings of a punctual broker. A longer one is remembered for gapMemory.
	maxPingGap = 5 * PingInterval / 2
	gapMemory  = 10 * time.Second
	// minLease lets a broker miss three pings.
	minLease = 4 * PingInterval
	// MaxCPUDelay is the wait for a CPU beyond which a broker might miss its pings for no other reason.
	MaxCPUDelay = PingInterval / 2
	// AddressDelay is how long the host name of a restarted broker may lead to its old address. The DNS of most Kubernetes
	// clusters caches for up to 30 seconds.
	AddressDelay = 45 * time.Second
)

// Lease returns for how long after sending a ping a broker may rely on the controller's promise not to replace it.
func Lease(sessionTimeout time.Duration) time.Duration { return max(sessionTimeout/4, minLease) }

// IsPing reports whether a heartbeat request is a ping, which any node answers.
func IsPing(q *wire.BrokerHeartbeatRequest) bool { return q.Ping.LeaseMs > 0 }

// pings is what the controller knows from a broker's pings.
type pings struct {
	report     *wire.BrokerHeartbeatRequest // The latest ping, or nil.
	reportedAt time.Time
	gapEndedAt time.Time
	// heardAt is the time of the latest ping or heartbeat, or else the start of the term.
	heardAt time.Time
	// The lease ends at leaseUntil, and is not renewed before revokedUntil.
	leaseUntil, revokedUntil time.Time
	// mustApply is a metadata offset. Before it lie all changes of leader that were made while the broker had no lease.
	mustApply model.Offset
}

// Ping records a ping and keeps q. If it renews the broker's lease, it returns the metadata end offset that a broker whose
// lease has lapsed must reach first.
func (j *Judge) Ping(q *wire.BrokerHeartbeatRequest, now time.Time) (mustApply model.Offset, renewed bool) {
	n := j.find(model.NodeID(q.BrokerID), q.BrokerEpoch)
	if n == nil {
		return 0, false
	}
	if n.report != nil && now.Sub(n.reportedAt) > maxPingGap {
		n.gapEndedAt = now
	}
	n.report, n.reportedAt, n.heardAt = q, now, now
	switch renewed = !n.isDown && now.After(n.revokedUntil) && !n.worstDisk().Hung; {
	case renewed:
		n.leaseUntil = now.Add(n.lease())
	case !q.Ping.HoldsLease:
		n.leaseUntil = now
	}
	return n.mustApply, renewed
}

// RevokeLease stops renewing a demoted broker's lease for a while, and reports whether the lease has ended. From then
// on the broker asks its followers before it relies on its metadata.
func (j *Judge) RevokeLease(id model.NodeID, now time.Time) (hasEnded bool) {
	n := j.nodes[id]
	n.revokedUntil = now.Add(minLease)
	return !now.Before(n.leaseUntil)
}

// lease returns the length of the broker's leases, or 0 if it sends no pings, or has gone on with heartbeats only.
func (p *pings) lease() time.Duration {
	if p.report == nil || p.heardAt.Sub(p.reportedAt) > maxPingGap {
		return 0
	}
	return millis(p.report.Ping.LeaseMs)
}

func (p *pings) isShortOfCPU() bool { return millis(p.report.Ping.CpuDelayMs) > MaxCPUDelay }

func (p *pings) isPunctual(now time.Time) bool {
	return p.report != nil && now.Sub(p.reportedAt) <= maxPingGap && now.Sub(p.gapEndedAt) > gapMemory && !p.isShortOfCPU()
}

// linkTo returns what the broker has reported about its pings to another, or nil.
func (p *pings) linkTo(to *node) *wire.BrokerHeartbeatRequestLinkObservation {
	for i := range p.report.Links {
		if l := &p.report.Links[i]; model.NodeID(l.NodeID) == to.broker.ID && l.BrokerEpoch == to.broker.Epoch {
			return l
		}
	}
	return nil
}

func millis(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
func micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// Milliseconds converts a duration for a ping. The limit keeps it from overflowing.
func Milliseconds(d time.Duration) int32 { return int32(min(d, 20*24*time.Hour).Milliseconds()) }
