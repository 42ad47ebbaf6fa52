package lifecycle

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
)

// session is a run of acknowledged heartbeats without a gap in which the controller's session could have expired.
type session struct {
	// lastSent is the send time of the last heartbeat that a controller acknowledged.
	lastSent atomic.Pointer[time.Time]
	// isCaughtUp says that the node has applied the changes that were made before the session began.
	isCaughtUp atomic.Bool
}

// IsIsolated reports whether this node is isolated: it has lost its lease or its session, so leadership may have moved.
func (m *Member) IsIsolated() bool { return m.Pinger.HasLostLease() || m.hasLostSession() }

func (m *Member) hasLostSession() bool {
	s := m.session.Load()
	return s != nil && (m.hasExpired(s) || !s.isCaughtUp.Load()) && m.sendsHeartbeats()
}

func (m *Member) hasExpired(s *session) bool {
	return m.Now().Sub(*s.lastSent.Load()) > m.Config.Cluster.SessionTimeout
}

// recordHeartbeat records that the controller acknowledged a heartbeat and considers this node alive.
func (m *Member) recordHeartbeat(sent time.Time) {
	last := m.session.Load()
	if last != nil && !m.hasExpired(last) {
		last.lastSent.Store(&sent)
		return
	}
	next := new(session)
	next.lastSent.Store(&sent)
	next.isCaughtUp.Store(last == nil) // Startup catches up before the first heartbeat.
	m.session.Store(next)
	m.sessionBegan.Wake()
}

// catchUpAfterLostSessions ends the node's isolation once it has a new session and has caught up with the metadata. It
// runs until ctx ends. The heartbeats must not wait for this: the node may have thousands of leader changes to apply, and
// would be fenced again meanwhile.
func (m *Member) catchUpAfterLostSessions(ctx context.Context) {
	for m.sessionBegan.Wait(ctx) {
		if s := m.session.Load(); !s.isCaughtUp.Load() && m.catchUp(ctx) == nil {
			s.isCaughtUp.Store(true)
		}
	}
}

// catchUp applies the metadata that is committed now, however long that takes. It fails only if the node is stopping.
func (m *Member) catchUp(ctx context.Context) error {
	sessionTimeout := m.Config.Cluster.SessionTimeout
	for timeout := sessionTimeout / 2; ctx.Err() == nil; backoff.Sleep(ctx, interbroker.RetryBackoff) {
		began := m.Now()
		requestCtx, cancel := context.WithTimeout(ctx, timeout)
		end, err := m.Client.CommittedOffset(requestCtx)
		cancel()
		if err == nil {
			return m.Quorum.AwaitOffset(ctx, end)
		}
		timeout = nextHeartbeatTimeout(m.Now().Sub(began), timeout, sessionTimeout)
	}
	return ctx.Err()
}
