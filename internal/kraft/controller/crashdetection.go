package controller

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// crashEvidence is the evidence that a broker has crashed before its session expires: the OS resets its connections,
// and its port refuses new ones. A refused connection alone proves nothing (a restarting listener, a proxy, a
// firewall), and fencing a live broker loses acks=1 records. So all of these must hold, for one incarnation and
// since its last heartbeat:
//
//   - it has no connection to the controller, and was not shutting down
//   - other nodes reach it directly, not through a proxy
//   - it refused the controller twice, and another node once
//   - no other broker was declared dead within the session timeout
//
// Otherwise the session timeout applies.
type crashEvidence struct {
	disconnected   bool // The broker has no heartbeat connection.
	stopping       bool // The broker asked to shut down.
	localRefusals  int  // How often the broker refused connections from this node.
	remoteRefusals int  // How often the broker refused connections from other nodes.
}

func (d *crashEvidence) isConclusive() bool {
	return d.disconnected && !d.stopping && d.localRefusals >= 2 && d.remoteRefusals >= 1
}

// Disconnected records that a broker's heartbeat connection has closed.
func (l *Liveness) Disconnected(id model.NodeID, epoch int64, now time.Time) {
	l.recordEvidence(id, epoch, now, func(d *crashEvidence) { d.disconnected = true })
}

// ProbeRefused records that a broker's direct, unproxied address refused a connection from a node.
func (l *Liveness) ProbeRefused(id model.NodeID, epoch int64, by model.NodeID, now time.Time) {
	l.recordEvidence(id, epoch, now, func(d *crashEvidence) {
		if by == l.self {
			d.localRefusals++
		} else if by != id {
			d.remoteRefusals++
		}
	})
}

// ProbeSucceeded records that a broker accepted a connection, which voids earlier refusals.
func (l *Liveness) ProbeSucceeded(id model.NodeID, epoch int64, now time.Time) {
	l.recordEvidence(id, epoch, now, func(d *crashEvidence) { d.localRefusals, d.remoteRefusals = 0, 0 })
}

// Suspects returns the brokers that may have crashed and should be probed.
func (l *Liveness) Suspects(image *metadata.Image, now time.Time) (suspects []*metadata.Broker) {
	if now.Sub(l.lastCrash) < l.timeout {
		return nil
	}
	for _, b := range image.Live() {
		s := l.sessionOf(b, now)
		mayHaveCrashed := s.direct && s.disconnected && !s.stopping
		if b.ID != l.self && mayHaveCrashed && now.Before(s.checkAt()) {
			suspects = append(suspects, b)
		}
	}
	return suspects
}

// recordEvidence records evidence, and expires the session if the broker is certainly dead.
func (l *Liveness) recordEvidence(id model.NodeID, epoch int64, now time.Time, note func(*crashEvidence)) {
	s := l.sessions[id]
	if s == nil || s.epoch != epoch {
		return
	}
	note(&s.crashEvidence)
	noRecentCrash := now.Sub(l.lastCrash) >= l.timeout
	if s.direct && s.isConclusive() && now.Before(s.checkAt()) && noRecentCrash {
		s.expiresAt, s.sparedUntil, s.hasCrashed, l.lastCrash = now, time.Time{}, true, now
	}
}
