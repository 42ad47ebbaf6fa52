package quorum

import (
	"context"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// AskLastLeader is like [Quorum.Ask], but keeps sending to the last known leader until there is a new one. It is for
// heartbeats. A node forgets its leader as soon as one fetch is slow. If it then stopped its heartbeats, it would be
// fenced long before it has been silent for a session timeout. A node that no longer leads responds with NOT_CONTROLLER.
func (q *Quorum) AskLastLeader(ctx context.Context, r wire.Request) (wire.Response, error) {
	current := q.view.Load()
	if current.leaderAddress.String() != "" {
		q.lastLed.Store(current)
	}
	asked := q.lastLed.Load()
	if asked == nil || asked.leader == q.opts.Self || q.opts.Peers == nil {
		return nil, ErrNoLeader
	}
	requestCtx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		for v := current; v.leader == model.NoNode || v.epoch == asked.epoch && v.leaderAddress == asked.leaderAddress; v = q.view.Load() {
			select {
			case <-v.changed:
			case <-requestCtx.Done():
				return
			}
		}
		cancel(ErrLeadershipLost)
	}()
	resp, err := q.opts.Peers.Send(requestCtx, asked.leaderAddress.String(), r)
	if err != nil && context.Cause(requestCtx) == ErrLeadershipLost {
		err = ErrLeadershipLost
	}
	cancel(nil)
	<-watched
	return resp, err
}
