package controller

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// When a whole cluster is short of CPU, all heartbeats are late, and now and then one is later than the session
// timeout. Fencing that broker makes matters worse: every node has to apply the leader changes, and again when the
// broker returns a moment later, which delays the next heartbeats.
//
// So a broker's silence is compared with the heartbeats of the other brokers. If most of those have been late
// too, the silent broker gets more time. Brokers that were punctual until they fell silent have no say, so that the loss
// of a rack is detected as fast as that of one node.
// A broker that is known to have crashed gets no more time either.

const (
	// graceFactor is the ratio of the extra time to the typical delay. The slowest of 50 starved brokers is several times
	// later than the median.
	graceFactor = 6
	// fadeFactor is how many times its own length a delay is remembered.
	fadeFactor = 4
	// jitterDivisor makes delays below a tenth of the session timeout normal.
	jitterDivisor = 10
)

// lateness is how late the heartbeats of a broker's incarnation have recently been. It outlasts the session, so that the
// heartbeat that ends a mistaken fencing counts too.
type lateness struct {
	epoch     int64
	arrivedAt time.Time
	delay     time.Duration // As of arrivedAt.
}

func (x lateness) at(now time.Time) time.Duration {
	return max(0, x.delay-now.Sub(x.arrivedAt)/fadeFactor)
}

// Arrival is a heartbeat that has reached the controller's node.
type Arrival struct {
	Node  model.NodeID
	Epoch int64
	At    time.Time
}

// Arrived renews a session for a heartbeat that may still be waiting for its turn, or whose sender has given up
// waiting. A busy controller thus does not blame the brokers for its own backlog. interval is the time between a
// broker's heartbeats.
func (l *Liveness) Arrived(a Arrival, interval time.Duration) {
	next := lateness{epoch: a.Epoch, arrivedAt: a.At}
	if last, ok := l.lateness[a.Node]; ok && last.epoch == a.Epoch {
		next.delay = min(max(a.At.Sub(last.arrivedAt)-interval, last.at(a.At)), l.timeout)
	}
	l.lateness[a.Node] = next
	if s := l.sessions[a.Node]; s != nil && s.epoch == a.Epoch {
		s.renew(a.At.Add(l.timeout))
	}
}

// grace returns how long a broker may remain silent after its session has expired.
func (l *Liveness) grace(silent model.NodeID, now time.Time) time.Duration {
	var delays []time.Duration
	for id, x := range l.lateness {
		if id != silent && (now.Sub(x.arrivedAt) < l.timeout/2 || x.at(now) > 0) {
			delays = append(delays, x.at(now))
		}
	}
	if len(delays) == 0 {
		return 0
	}
	slices.Sort(delays)
	typical := delays[(len(delays)-1)/2] // More than half are at least this late.
	if typical < l.timeout/jitterDivisor {
		return 0
	}
	return graceFactor * typical
}

// Extension is a session that lasts longer than the session timeout, because most heartbeats are late.
type Extension struct {
	Node model.NodeID
	By   time.Duration
}

// TakeExtensions returns the sessions that were extended since the last call. Each is returned once, until the broker's next heartbeat.
func (l *Liveness) TakeExtensions() []Extension {
	all := l.extensions
	l.extensions = nil
	return all
}
