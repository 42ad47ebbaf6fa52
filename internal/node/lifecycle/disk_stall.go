package lifecycle

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// stalledHeartbeatInterval is how often a stalled broker sends heartbeats to the voters.
const stalledHeartbeatInterval = 500 * time.Millisecond

var errDiskStalled = errors.New("a log directory is stalled or full")

// WatchDisks reports full and stalled log directories to the controller until ctx ends.
func (m *Member) WatchDisks(ctx context.Context) {
	for {
		var recheck <-chan time.Time
		if m.Dirs.Metadata.OutOfSpace() { // The metadata log may run out of space at any time from now on.
			recheck = time.After(stalledHeartbeatInterval)
		}
		select {
		case <-m.Disks.Changes():
			m.HeartbeatAfter(0)
		case <-recheck:
		case <-ctx.Done():
			return
		}
		// If the node is out of space and no controller responds, no leadership has moved, so the node keeps serving reads.
		// This happens when the disks of all nodes are full.
		if (m.Disks.BlockedDir(1) != "" || m.Quorum.OutOfSpace() && m.heartbeatVoters(ctx)) && m.sendsHeartbeats() {
			m.waitOutStall(ctx)
		}
	}
}

// MetadataMayBeStale reports whether a stalled or full disk may be keeping the node's metadata out of date.
func (m *Member) MetadataMayBeStale() bool { return m.diskBlocked.Load() }

// waitOutStall sends clients to other nodes until the disk can be written again and the node has caught
// up with the metadata log.
func (m *Member) waitOutStall(ctx context.Context) {
	m.diskBlocked.Store(true)
	defer m.diskBlocked.Store(false)
	// Clients would otherwise wait for their request timeout before they look for a new leader.
	m.Listeners.DisconnectAll(errDiskStalled)
	for ; ctx.Err() == nil && (m.Disks.BlockedDir(1) != "" || m.Quorum.OutOfSpace()); backoff.Sleep(ctx, stalledHeartbeatInterval) {
		m.heartbeatVoters(ctx)
	}
	shortCtx, cancel := context.WithTimeout(ctx, m.Config.Cluster.SessionTimeout)
	defer cancel()
	_ = m.Client.CatchUp(shortCtx) // Without a controller, the rules for an isolated node apply.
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
				r, err := peers.As[*wire.BrokerHeartbeatResponse](m.Client.SendToNode(ctx, v.ID, m.heartbeatRequest()))
				if err == nil && r.ErrorCode == 0 {
					accepted.Store(true)
				}
			})
		}
	}
	sending.Wait()
	return accepted.Load()
}
