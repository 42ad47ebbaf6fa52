package quorum

import (
	"context"
	"time"
)

// AskToVote makes this node ask to become a voter now, rather than at the next periodic check. A node calls it once the
// cluster has accepted it, which shortens the time in which a new cluster depends on its first node alone.
func (q *Quorum) AskToVote(ctx context.Context) {
	q.do(ctx, func() error {
		if !q.raft.IsVoter(q.me) {
			q.tended = time.Time{}
		}
		return nil
	})
}
