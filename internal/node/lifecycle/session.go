package lifecycle

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
)

// recordHeartbeat records that the controller acknowledged a heartbeat and considers this node alive.
func (m *Member) recordHeartbeat(sent serving.Instant) {
	m.Gate.Update(func(s *serving.State) { s.RenewSession(sent, m.Gate.Now()) })
	if m.Gate.State().MustCatchUp() {
		m.sessionBegan.Wake()
	}
}

// catchUpAfterLostSessions ends the node's isolation once it has a new session and has caught up with the metadata. It
// runs until ctx ends. The heartbeats must not wait for this: the node may have thousands of leader changes to apply, and
// would be fenced again meanwhile.
func (m *Member) catchUpAfterLostSessions(ctx context.Context) {
	for m.sessionBegan.Wait(ctx) {
		if began := m.Gate.Now(); m.Gate.State().MustCatchUp() && m.catchUp(ctx) == nil {
			m.Gate.Update(func(s *serving.State) { s.CaughtUp(began) })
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
