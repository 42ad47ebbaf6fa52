package nodehealth

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// When a whole cluster is short of CPU, all heartbeats are late, and now and then one is later than the session timeout.
// Fencing that broker makes matters worse: every node has to apply the leader changes, and again when the broker returns
// a moment later, which delays the next heartbeats.
//
// So a broker's silence is compared with the heartbeats of the other brokers. If most of those have been late too, the
// silent broker gets more time. Brokers that were punctual until they fell silent are left out of the comparison, so
// that the loss of a rack is detected as fast as that of one node. A broker that is known to have crashed gets no more
// time either.

const (
	// graceFactor is the extra time that a silent broker gets, as a multiple of the typical heartbeat delay. It is that
	// high because the slowest of 50 CPU-starved brokers is several times later than the median.
	graceFactor = 6
	// fadeFactor sets how fast a heartbeat's delay is forgotten: it fades to zero in fadeFactor times its own length.
	fadeFactor = 4
	// jitterDivisor sets the threshold for lateness: a delay below the session timeout divided by jitterDivisor counts as normal.
	jitterDivisor = 10
)

// lateness is how late the heartbeats of a broker's incarnation have recently been. It is kept after the session ends,
// so that a heartbeat that arrives after the broker was wrongly fenced is measured too.
type lateness struct {
	arrivedAt time.Time
	delay     time.Duration // The delay at the time arrivedAt. It fades from then on.
}

func (x lateness) at(now time.Time) time.Duration {
	return max(0, x.delay-now.Sub(x.arrivedAt)/fadeFactor)
}

// Arrived renews a broker's session as soon as its heartbeat has reached this node. The heartbeat may still be queued,
// or its sender may have timed out. A busy controller thus does not fence brokers because of its own backlog.
func (j *Judge) Arrived(id model.NodeID, epoch int64, now time.Time) {
	n := j.find(id, epoch)
	if n == nil {
		return
	}
	next := lateness{arrivedAt: now}
	if last := n.lateness; !last.arrivedAt.IsZero() {
		next.delay = min(max(now.Sub(last.arrivedAt)-j.HeartbeatInterval, last.at(now)), j.SessionTimeout)
	}
	n.lateness, n.heardAt, n.hasCrashed = next, now, false
	n.renew(now.Add(j.SessionTimeout))
}

// grace returns how long a broker may remain silent after its session has expired.
func (j *Judge) grace(silent *node, now time.Time) time.Duration {
	var delays []time.Duration
	for _, n := range j.nodes {
		if x := n.lateness; n != silent && (now.Sub(x.arrivedAt) < j.SessionTimeout/2 || x.at(now) > 0) {
			delays = append(delays, x.at(now))
		}
	}
	if len(delays) == 0 {
		return 0
	}
	slices.Sort(delays)
	typical := delays[(len(delays)-1)/2] // More than half are at least this late.
	if typical < j.SessionTimeout/jitterDivisor {
		return 0
	}
	return graceFactor * typical
}

// Extension is a session that lasts longer than the session timeout, because most heartbeats are late.
type Extension struct {
	Node model.NodeID
	By   time.Duration
}

// TakeExtensions returns the sessions that were extended since the last call. A session is returned only once for each
// period in which its broker is silent.
func (j *Judge) TakeExtensions() []Extension {
	all := j.extensions
	j.extensions = nil
	return all
}
