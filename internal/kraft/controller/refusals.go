package controller

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// A crashed process can be told before its session is over: the system resets its
// connections, and its port refuses new ones. But a refused port alone proves
// nothing (a listener that is set anew, a proxy, a firewall), and to fence a broker
// that lives costs records of acks=1. So all of these must hold, for one
// incarnation and since its last heartbeat:
//
//   - it has no connection to the controller, and was not stopping
//   - others reach it at its own address, not by way of a proxy
//   - the controller was refused twice, and another node once
//   - no other broker was taken for dead within a session's time
//
// In every other case the session decides.
type death struct {
	hungUp   bool // No connection brings its heartbeats.
	stopping bool // It wanted to shut down.
	here     int  // Refusals that this node met.
	there    int  // Refusals that others met.
}

func (d *death) isSure() bool { return d.hungUp && !d.stopping && d.here >= 2 && d.there >= 1 }

// HungUp notes that the connection ended by which a broker sent its heartbeats.
func (l *Liveness) HungUp(id model.NodeID, epoch int64, now time.Time) {
	l.witness(id, epoch, now, func(d *death) { d.hungUp = true })
}

// Refused notes that a broker's own address, with no proxy before it, refused a
// connection of some node.
func (l *Liveness) Refused(id model.NodeID, epoch int64, by model.NodeID, now time.Time) {
	l.witness(id, epoch, now, func(d *death) {
		if by == l.self {
			d.here++
		} else if by != id {
			d.there++
		}
	})
}

// Reached notes that a broker's address took a connection: refusals before that prove
// nothing.
func (l *Liveness) Reached(id model.NodeID, epoch int64, now time.Time) {
	l.witness(id, epoch, now, func(d *death) { d.here, d.there = 0, 0 })
}

// Doubtful are the brokers that may have crashed: it is worth to look at them.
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

// witness ends the session of a broker that is surely dead.
func (l *Liveness) witness(id model.NodeID, epoch int64, now time.Time, note func(*death)) {
	s := l.sessions[id]
	if s == nil || s.epoch != epoch {
		return
	}
	if note(&s.death); s.direct && s.isSure() && now.Before(s.until) && now.Sub(l.lastDeath) >= l.timeout {
		s.until, l.lastDeath = now, now
	}
}
