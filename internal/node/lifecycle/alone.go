package lifecycle

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// runAlone stands in for the heartbeats of a single node, until there may be other nodes or ctx ends. Such a node needs no
// session, but its controller must learn of missing logs like any other. It calls onReported once that has happened.
func (m *Member) runAlone(ctx context.Context, onReported func()) {
	for mustRepeat := false; ; {
		var due <-chan time.Time
		if mustRepeat = m.reportLogs(ctx, mustRepeat); mustRepeat {
			due = time.After(m.Config.Cluster.HeartbeatInterval)
		}
		onReported()
		select {
		case <-due:
		case <-m.heartbeatAfter:
		case <-m.otherNodes:
			m.LocalAddress.Forget() // The cached address was never tested while the node was alone, so look it up again.
			return
		case <-ctx.Done():
			return
		}
	}
}

// reportLogs sends a heartbeat that has only log reports, if there are any or if the controller may have earlier ones. It
// reports whether the controller may have some afterwards.
func (m *Member) reportLogs(ctx context.Context, hasEarlier bool) bool {
	req := wire.NewBrokerHeartbeatRequest()
	if r := m.Replicas(); r != nil {
		req.ReplicaLogs = r.LogReports()
	}
	if len(req.ReplicaLogs) == 0 && !hasEarlier {
		return false
	}
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = int32(m.self), m.Client.BrokerEpoch(), int64(m.Quorum.Image().End())-1
	ctx, cancel := context.WithTimeout(ctx, m.heartbeatTimeout)
	defer cancel()
	resp, err := peers.As[*wire.BrokerHeartbeatResponse](m.Client.SendToController(ctx, req))
	return len(req.ReplicaLogs) > 0 || err != nil || resp.ErrorCode != 0
}
