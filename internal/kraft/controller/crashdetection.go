package controller

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// death is the evidence that a broker has crashed before its session expires: the OS resets its connections, and
// its port refuses new ones. A refused connection alone proves nothing (a restarting listener, a proxy, a
// firewall), and fencing a live broker loses acks=1 records. So all of these must hold, for one incarnation and
// since its last heartbeat:
//
//   - it has no connection to the controller, and was not shutting down
//   - other nodes reach it directly, not through a proxy
//   - it refused the controller twice, and another node once
//   - no other broker was declared dead within the session timeout
//
// Otherwise the session timeout applies.
type death struct {
	hungUp   bool // It has no heartbeat connection.
	stopping bool // It wanted to shut down.
	here     int  // Connections refused to this node.
	there    int  // Connections refused to other nodes.
}

func (d *death) isSure() bool { return d.hungUp && !d.stopping && d.here >= 2 && d.there >= 1 }

// HungUp records that a broker's heartbeat connection has closed.
func (l *Liveness) HungUp(id model.NodeID, epoch int64, now time.Time) {
	l.witness(id, epoch, now, func(d *death) { d.hungUp = true })
}

// Refused records that a broker's direct, unproxied address refused a connection from a node.
func (l *Liveness) Refused(id model.NodeID, epoch int64, by model.NodeID, now time.Time) {
	l.witness(id, epoch, now, func(d *death) {
		if by == l.self {
			d.here++
		} else if by != id {
			d.there++
		}
	})
}

// Reached records that a broker accepted a connection, which voids earlier refusals.
func (l *Liveness) Reached(id model.NodeID, epoch int64, now time.Time) {
	l.witness(id, epoch, now, func(d *death) { d.here, d.there = 0, 0 })
}

// Doubtful returns the brokers that may have crashed and should be probed.
func (l *Liveness) Doubtful(image *metadata.Image, now time.Time) (doubtful []*metadata.Broker) {
	if now.Sub(l.lastDeath) < l.timeout {
		return nil
	}
	for _, b := range image.Live() {
		if s := l.of(b, now); b.ID != l.self && s.direct && s.hungUp && !s.stopping && now.Before(s.until) {
			doubtful = append(doubtful, b)
		}
	}
	return doubtful
}

// witness records evidence, and expires the session if the broker is certainly dead.
func (l *Liveness) witness(id model.NodeID, epoch int64, now time.Time, note func(*death)) {
	s := l.sessions[id]
	if s == nil || s.epoch != epoch {
		return
	}
	if note(&s.death); s.direct && s.isSure() && now.Before(s.until) && now.Sub(l.lastDeath) >= l.timeout {
		s.until, l.lastDeath = now, now
	}
}
