package quorum

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
)

// recentVoters returns the other voters that have fetched so recently that they cannot have given up on this leader.
func (q *Quorum) recentVoters(s Status) []Member {
	return slices.DeleteFunc(slices.Clone(s.Voters), func(m Member) bool {
		return m.ID == q.opts.Self || q.opts.Now().Sub(m.LastFetch) > q.opts.FetchTimeout*3/4
	})
}

// IsUndisputed reports whether this node leads the quorum, and no other can have been elected yet. It does not wait for
// the event loop.
func (q *Quorum) IsUndisputed() bool {
	s := q.Status()
	return s.Leader == q.opts.Self && int64(s.Epoch) > q.resignedEpoch.Load() && 2*(len(q.recentVoters(s))+1) > len(s.Voters)
}

// Resign makes the other voters elect a leader, and reports whether it did. They must form a majority, and maySucceed must
// accept one of them. It tells them before it writes anything, because the disk may hang. That is safe, because a node
// never resumes its leadership after a restart.
func (q *Quorum) Resign(ctx context.Context, maySucceed func(model.NodeID) bool) bool {
	s := q.Status()
	voters := q.recentVoters(s)
	slices.SortStableFunc(voters, func(a, b Member) int { return cmp.Compare(b.End, a.End) })
	var preferred, rest []raft.Replica
	for _, m := range voters {
		if r := (raft.Replica{ID: m.ID, Directory: m.Directory}); maySucceed(m.ID) {
			preferred = append(preferred, r)
		} else {
			rest = append(rest, r)
		}
	}
	if s.Leader != q.opts.Self || 2*len(voters) <= len(s.Voters) || len(preferred) == 0 {
		return false
	}
	q.resignedEpoch.Store(int64(s.Epoch))
	request := raft.Request{Kind: raft.EndEpoch, From: raft.Replica{ID: q.opts.Self}, Epoch: s.Epoch, Successors: slices.Concat(preferred, rest)}
	sendCtx, cancel := context.WithTimeout(ctx, q.opts.ElectionTimeout)
	defer cancel()
	var sending sync.WaitGroup
	defer sending.Wait()
	for _, m := range voters {
		if len(m.Endpoints) > 0 {
			at := cmp.Or(q.currentAddress(m.ID), address{m.ID, m.Endpoints[0].Host, m.Endpoints[0].Port})
			sending.Go(func() { _, _ = q.opts.Peers.Send(sendCtx, at.String(), q.encodeRequest(request)) }) // A voter that misses it times out.
		}
	}
	q.runOnLoop(ctx, func() error {
		if q.raft.Role() == raft.Leader && q.raft.PersistentState().Epoch == s.Epoch {
			q.raft.Resign(q.opts.Now())
			q.raft.TakeRequests() // They would name other successors.
		}
		if role := q.raft.Role(); role == raft.Unattached || role == raft.Follower {
			q.raft.StandAside(q.opts.Now())
		}
		return nil
	})
	return true
}
