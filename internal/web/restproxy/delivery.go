package restproxy

import (
	"context"
	"time"
)

// confirmTimeout is how long an instance's next request waits for a forwarding node to confirm the last poll.
const confirmTimeout = 3 * time.Second

// delivery is a forwarded poll whose records count as received only when the forwarding node says so. That node may
// stop while the poll waits, and the host cannot tell.
type delivery struct {
	id      string
	outcome chan bool // Receives whether the response was sent to the client.
}

// expectConfirmation prepares for a poll that a node has forwarded.
func (in *instance) expectConfirmation(q *request) {
	if q.forwardID != "" && q.Header.Get(willConfirmHeader) != "" {
		in.unconfirmed.Store(&delivery{q.forwardID, make(chan bool, 1)})
		q.w.Header().Set(willConfirmHeader, "true")
	}
}

// reportDelivery records the outcome of a forwarded poll. It needs no turn, because the next request holds that while
// it waits for the outcome.
func (in *instance) reportDelivery(id string, delivered bool) {
	if d := in.unconfirmed.Load(); d != nil && d.id == id {
		select {
		case d.outcome <- delivered:
		default:
		}
	}
}

// settleLastPoll rewinds the consumer to the first records that the client may not have received. The caller holds
// the turn.
func (in *instance) settleLastPoll(ctx context.Context) {
	in.rewindToLeftOut()
	d := in.unconfirmed.Load()
	defer in.unconfirmed.Store(nil)
	if d == nil || len(in.lastPoll) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	select {
	case delivered := <-d.outcome:
		if delivered {
			return
		}
	case <-ctx.Done():
	}
	in.rewind(in.lastPoll)
	in.lastPoll = nil
}

// settleIfIdle is settleLastPoll for a caller that must not wait for a running poll.
func (in *instance) settleIfIdle(ctx context.Context) {
	select {
	case in.turn <- struct{}{}:
		defer in.release()
		if in.ctx.Err() == nil {
			in.settleLastPoll(ctx)
		}
	default:
	}
}
