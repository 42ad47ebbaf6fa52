package lifecycle

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/wire"
)

// stalledHeartbeatInterval is how often a stalled broker sends heartbeats to the voters.
const stalledHeartbeatInterval = 500 * time.Millisecond

var errStalled = errors.New("a log directory is stalled or full, or the controller is out of reach")

// WatchDisks reports full and stalled log directories to the controller until ctx ends. It sends clients away while such a
// directory, or a cut link to the controller, keeps the node from learning that it has been replaced.
func (m *Member) WatchDisks(ctx context.Context) {
	for {
		var recheck <-chan time.Time
		if m.Dirs.Metadata.OutOfSpace() { // The metadata log may run out of space at any time from now on.
			recheck = time.After(stalledHeartbeatInterval)
		}
		select {
		case <-m.Disks.Changes():
			m.HeartbeatAfter(0)
		case <-m.Pinger.Replaced():
		case <-m.Pinger.LeaseLost():
			if m.Borrower.DiscoverFencing(ctx) {
				m.Log.Warn("another broker reports that this one is fenced: sending clients away until it reaches the controller")
				m.waitOutStall(ctx)
			}
		case <-recheck:
		case <-ctx.Done():
			return
		}
		// If the node is out of space and no controller responds, no leadership has moved, so the node keeps serving reads.
		// This happens when the disks of all nodes are full.
		if (m.isDiskHung() || m.Quorum.OutOfSpace() && m.heartbeatVoters(ctx)) && m.sendsHeartbeats() {
			m.waitOutStall(ctx)
		}
	}
}

// isDiskHung reports whether a disk has been blocked for so long that the controller moves this node's leaderships.
func (m *Member) isDiskHung() bool { return m.Pinger.IsReplaced() || m.Disks.BlockedDir(1) != "" }

// MetadataMayBeStale reports whether a disk or a cut link may be keeping the node's metadata out of date.
func (m *Member) MetadataMayBeStale() bool { return m.Gate.State().Outdated }

// waitOutStall sends clients to other nodes until the node can follow the metadata log again, and has caught up.
func (m *Member) waitOutStall(ctx context.Context) {
	stopBorrowing := m.Borrower.Start(ctx)
	defer stopBorrowing()
	m.Gate.Update(func(s *serving.State) { s.Outdated = true })
	defer m.Gate.Update(func(s *serving.State) { s.Outdated = false })
	m.Go(func() { m.failWaitingRequests(ctx) })
	stall, endStall := context.WithCancel(ctx)
	defer endStall()
	m.Go(func() { m.leadAloneWhileHung(stall) })
	for ; ctx.Err() == nil && (m.isDiskHung() || m.Quorum.OutOfSpace() || m.Borrower.HasUnknownFencing()); backoff.Sleep(ctx, stalledHeartbeatInterval) {
		m.heartbeatVoters(ctx)
	}
	shortCtx, cancel := context.WithTimeout(ctx, m.Config.Cluster.SessionTimeout)
	defer cancel()
	_ = m.Client.CatchUp(shortCtx) // Without a controller, the rules for an isolated node apply.
}

// leadAloneWhileHung has its own goroutine, because the heartbeats must not wait for a lock that the disk holds.
func (m *Member) leadAloneWhileHung(ctx context.Context) {
	for ; ctx.Err() == nil; backoff.Sleep(ctx, stalledHeartbeatInterval) {
		if r, image := m.Replicas(), m.Borrower.Image(); r != nil && image != nil && m.isDiskHung() {
			r.LeadAlone(image)
		}
	}
}

// failWaitingRequests keeps clients from waiting for their request timeout before they look for a new leader. It first waits
// briefly for current metadata, so that the errors name that leader.
func (m *Member) failWaitingRequests(ctx context.Context) {
	const metadataWait, responseWait = 250 * time.Millisecond, 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, metadataWait)
	defer cancel()
	_ = m.Borrower.CatchUp(ctx) // Clients retry if the errors name the old leader.
	m.Listeners.Interrupt(responseWait, errStalled)
}

// LendImage gives this node's metadata to a stalled node, unless it may be stale too.
func (m *Member) LendImage(message private.Message, request []byte) ([]byte, error) {
	if m.MetadataMayBeStale() {
		return nil, wire.BrokerNotAvailable
	}
	return m.Client.LendImage(message, request)
}

// heartbeatVoters sends a heartbeat to every other voter, and reports whether a controller accepted it. Only the
// active controller does. All voters are tried because a node whose metadata log is stalled does not learn of
// elections, and may even still consider itself the active controller.
func (m *Member) heartbeatVoters(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*stalledHeartbeatInterval)
	defer cancel()
	var sending sync.WaitGroup
	var accepted atomic.Bool
	for _, v := range m.Quorum.Voters() {
		if v.ID != m.self {
			sending.Go(func() {
				r, err := peers.As[*wire.BrokerHeartbeatResponse](m.Client.SendControl(ctx, v.ID, m.heartbeatRequest()))
				if err == nil && r.ErrorCode == 0 {
					accepted.Store(true)
				}
			})
		}
	}
	sending.Wait()
	return accepted.Load()
}
