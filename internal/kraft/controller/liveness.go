package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Liveness tracks broker sessions for the active controller. It is a state machine that lasts for one controller
// term:
//
//	registered: fenced ──heartbeat that has seen the registration──▶ unfenced
//	unfenced ──no heartbeat for a session──▶ fenced
//	unfenced ──wants to stop──▶ stopping ──leads nothing, and all know──▶ fenced, may stop
//
// Its methods return records to propose, and responses to send once those are committed. Repeating a call on
// another image is harmless. The caller must serialize calls.
type Liveness struct {
	rules      Rules
	self       model.NodeID
	timeout    time.Duration
	sessions   map[model.NodeID]*session // Only registered brokers have a session.
	lateness   map[model.NodeID]lateness
	extensions []Extension
	// lastCrash is when a broker was last declared dead before its session expired.
	lastCrash time.Time
}

// session is a broker's heartbeat session.
type session struct {
	// handoverDeadline is when a stopping broker loses the leaderships that it has not handed over yet.
	handoverDeadline time.Time

	epoch     int64     // The broker epoch.
	expiresAt time.Time // When the session ends, unless a heartbeat renews it.
	// sparedUntil is set if the session has expired but the broker was given more time; see [Liveness.grace]. It is when
	// the broker is checked again.
	sparedUntil    time.Time
	hasCrashed     bool // The session was ended by the evidence of a crash.
	metadataOffset model.Offset
	// handoffOffset is the metadata log end offset at the time when a broker in controlled shutdown had handed off its
	// last leadership, or 0.
	handoffOffset model.Offset
	hasHeartbeat  bool // A heartbeat has arrived in this term.
	direct        bool // The broker is reachable without a proxy; see [DirectVersion].
	crashEvidence
}

// renew makes a session last at least until the given time.
func (s *session) renew(until time.Time) {
	if s.sparedUntil, s.hasCrashed = (time.Time{}), false; until.After(s.expiresAt) {
		s.expiresAt = until
	}
}

// checkAt returns when the broker may next be fenced.
func (s *session) checkAt() time.Time {
	if s.sparedUntil.After(s.expiresAt) {
		return s.sparedUntil
	}
	return s.expiresAt
}

// NewLiveness starts a controller term. No heartbeat has arrived yet, so every unfenced broker gets a full session.
func NewLiveness(r Rules, image *metadata.Image, self model.NodeID, timeout time.Duration, now time.Time) *Liveness {
	l := &Liveness{rules: r, self: self, timeout: timeout, sessions: map[model.NodeID]*session{}, lateness: map[model.NodeID]lateness{}}
	for _, b := range image.Brokers() {
		if !b.Fenced {
			l.sessionOf(b, now)
		}
	}
	return l
}

// sessionOf returns a broker's session. It starts a new session for a new incarnation.
func (l *Liveness) sessionOf(b *metadata.Broker, now time.Time) *session {
	s := l.sessions[b.ID]
	if s == nil || s.epoch != b.Epoch {
		s = &session{epoch: b.Epoch, expiresAt: now.Add(l.timeout), direct: b.Supports(DirectVersion), crashEvidence: crashEvidence{disconnected: true, stopping: b.Stopping}}
		l.sessions[b.ID] = s
	}
	return s
}

// HasSession reports whether a broker's session is unexpired.
func (l *Liveness) HasSession(id model.NodeID, now time.Time) bool {
	s := l.sessions[id]
	return s != nil && now.Before(s.expiresAt)
}

// AnyBrokerBehind reports whether any live broker has yet to apply the metadata up to an offset.
func (l *Liveness) AnyBrokerBehind(image *metadata.Image, end model.Offset, now time.Time) bool {
	return slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool {
		return !b.Fenced && l.HasSession(b.ID, now) && l.sessions[b.ID].metadataOffset < end
	})
}

// Heartbeat renews a broker's session and handles its fencing and shutdown requests.
func (l *Liveness) Heartbeat(image *metadata.Image, q *wire.BrokerHeartbeatRequest, now time.Time) ([]metadata.Record, *wire.BrokerHeartbeatResponse) {
	resp := wire.NewBrokerHeartbeatResponse()
	if resp.ErrorCode = int16(checkBrokerEpoch(image, q.BrokerID, q.BrokerEpoch)); resp.ErrorCode != 0 {
		return nil, resp
	}
	b := image.Broker(model.NodeID(q.BrokerID))
	s := l.sessionOf(b, now)
	s.renew(now.Add(l.timeout))
	s.metadataOffset = model.Offset(q.CurrentMetadataOffset) + 1
	s.hasHeartbeat, s.crashEvidence = true, crashEvidence{stopping: q.WantShutDown}
	l.rules.Logs.update(q, b, now)
	resp.IsCaughtUp = q.CurrentMetadataOffset >= b.Epoch

	next := *b
	online := slices.DeleteFunc(slices.Clone(b.Directories), func(d model.UUID) bool { return slices.Contains(q.OfflineLogDirs, d) })
	if len(online) > 0 {
		next.Directories = online
	}
	beginsShutdown := q.WantShutDown && !q.WantFence && !b.Fenced && !b.Stopping
	switch {
	case beginsShutdown && l.isNeededForMinISR(image, b):
		// Defer the controlled shutdown.
	case q.WantShutDown:
		resp.ShouldShutDown = b.Fenced || q.WantFence || l.mayStop(image, b, s)
		next.Fenced, next.Stopping = resp.ShouldShutDown, !resp.ShouldShutDown
	case q.WantFence, len(online) == 0 && len(b.Directories) > 0:
		next.Fenced = true
	default:
		next.Fenced = b.Fenced && !resp.IsCaughtUp
	}
	resp.IsFenced = next.Fenced
	records := l.rules.changeBrokers(image, &next)
	if len(records) == 0 && b.Stopping {
		records = l.endOverdueHandovers(image, b, s, now)
	}
	return records, resp
}

// isNeededForMinISR reports whether stopping b would take a partition below min.insync.replicas while another of its
// replicas is online and still catching up. Deferring the shutdown in that case makes a rolling restart safe without
// manual pacing. If all brokers stop together, none waits.
func (l *Liveness) isNeededForMinISR(image *metadata.Image, b *metadata.Broker) (needed bool) {
	policies := l.rules.policies(image)
	image.Topics("", func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if !slices.Contains(p.ISR, b.ID) || len(p.ISR) != min(policies(t).minISR, p.ReplicationFactor()) {
				continue
			}
			needed = needed || slices.ContainsFunc(without(p.Replicas, slices.Concat(p.ISR, p.Adding)), func(n model.NodeID) bool {
				return hasOnlineReplica(image.Broker(n), p) && !l.rules.hasHealthierISRMember(image, p, n)
			})
		}
		return !needed
	})
	return needed
}

// mayStop reports whether a broker leads no partitions and all other brokers have seen that, so that they no longer
// direct clients to it.
func (l *Liveness) mayStop(image *metadata.Image, b *metadata.Broker, s *session) bool {
	if leadsAnyPartition(image, b.ID) {
		return false
	}
	if !b.Stopping {
		return true
	}
	if s.handoffOffset == 0 {
		s.handoffOffset = image.End()
	}
	return !slices.ContainsFunc(image.Brokers(), func(other *metadata.Broker) bool {
		behind := l.sessions[other.ID] == nil || l.sessions[other.ID].metadataOffset < s.handoffOffset
		return behind && !other.Fenced && other.ID != b.ID && !l.rules.storage(other.ID).Stalled
	})
}

// leadsAnyPartition reports whether a broker leads any partition.
func leadsAnyPartition(image *metadata.Image, id model.NodeID) (found bool) {
	image.Topics("", func(t *metadata.Topic) bool {
		found = slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == id })
		return !found
	})
	return found
}

// Expire fences all brokers with expired sessions in one batch, so that none of them is elected leader. It never
// fences this node.
func (l *Liveness) Expire(image *metadata.Image, now time.Time) []metadata.Record {
	for id, s := range l.sessions {
		if b := image.Broker(id); b == nil || b.Fenced && !now.Before(s.expiresAt) {
			delete(l.sessions, id)
		}
	}
	maps.DeleteFunc(l.lateness, func(id model.NodeID, _ lateness) bool { return image.Broker(id) == nil })
	var silent []*metadata.Broker
	for _, b := range image.Brokers() {
		if b.Fenced || b.ID == l.self {
			continue
		}
		s := l.sessionOf(b, now)
		late := now.Sub(s.checkAt())
		switch {
		case late < 0:
		case late > l.timeout/2:
			// The check is very late, so this node was paused and could not receive heartbeats. Give the broker a new session.
			s.renew(now.Add(l.timeout))
		case !s.hasCrashed && now.Before(s.expiresAt.Add(l.grace(b.ID, now))):
			if s.sparedUntil.IsZero() {
				l.extensions = append(l.extensions, Extension{b.ID, l.grace(b.ID, now)})
			}
			s.sparedUntil = now.Add(l.timeout / 8)
		default:
			s.expiresAt = now.Add(l.timeout / 8) // Check again shortly, in case the fencing records are not committed.
			next := *b
			next.Fenced = true
			silent = append(silent, &next)
		}
	}
	rules := l.rules
	// Count a missing connection only after a heartbeat in this term. Right after a controller failover, healthy brokers
	// have not connected yet either.
	rules.Silent = func(id model.NodeID) bool {
		s := l.sessions[id]
		return s != nil && (s.hasHeartbeat && s.disconnected || l.isOverdue(s, now))
	}
	return rules.changeBrokers(image, silent...)
}

// Silent reports whether a broker has no connection to this controller or has missed heartbeats.
func (l *Liveness) Silent(id model.NodeID, now time.Time) bool {
	s := l.sessions[id]
	return s != nil && (s.disconnected || l.isOverdue(s, now))
}

func (l *Liveness) isOverdue(s *session, now time.Time) bool {
	return s.expiresAt.Sub(now) < l.timeout/2
}

// Deadline returns when Expire must next be called, or the zero time if never.
func (l *Liveness) Deadline() (first time.Time) {
	for id, s := range l.sessions {
		if id != l.self && (first.IsZero() || s.checkAt().Before(first)) {
			first = s.checkAt()
		}
	}
	return first
}
