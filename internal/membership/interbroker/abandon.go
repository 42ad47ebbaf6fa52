package interbroker

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// abandonInterval is how long a broker has to respond, even if it counts as out of reach.
const abandonInterval = time.Second

// isForLeader reports whether a request goes to a partition's leader or a coordinator, and is retried at its successor.
func isForLeader(k wire.Key) bool {
	switch k {
	case wire.WriteTxnMarkersKey, wire.AddPartitionsToTxnKey, wire.ReadShareGroupStateKey, wire.WriteShareGroupStateKey:
		return true
	}
	return false
}

// sendToLeader gives a request up once the controller has fenced the broker or found it unreachable. A transaction would
// otherwise wait for the request timeout, long after another broker has taken over.
func (c *Client) sendToLeader(ctx context.Context, id model.NodeID, req wire.Request) (wire.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := time.AfterFunc(abandonInterval, func() {
		for ctx.Err() == nil && !isOutOfReach(c.quorum.Image().Broker(id)) {
			backoff.Sleep(ctx, abandonInterval)
		}
		cancel()
	})
	defer watch.Stop()
	return c.send(ctx, c.control, config.InterBrokerRole, id, req)
}

func isOutOfReach(b *metadata.Broker) bool {
	return b == nil || b.Fenced || b.Demotion.Cause == metadata.Unreachable
}
