package quorum

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// noSpaceRetryInterval is how often a write is retried while the disk is full and the reserve is used up.
const noSpaceRetryInterval = 500 * time.Millisecond

// writeWithSpaceRetry runs f, a write of the metadata log or the quorum state, which must be safe to repeat.
//
// If the disk is full even after the reserve is released, and there are other voters, it blocks until there is
// space. The node then drops out of the quorum as if its disk hung. Returning an error would be worse: a leader
// would keep answering fetches and stay the active controller without being able to write, and a follower that
// cannot store a new epoch would have to exit. A sole voter gets the error, because no other node can take over.
func (q *Quorum) writeWithSpaceRetry(f func() error) error {
	isOther := func(v raft.Voter) bool { return v.ID != q.opts.Self }
	for {
		err := q.opts.Dir.WithReserve(f)
		if !vfs.IsNoSpace(err) || q.stopping == nil || !slices.ContainsFunc(q.raft.Voters(), isOther) {
			if q.noSpace.Swap(false) && err == nil {
				q.opts.Log.Info("the metadata log has space again", "dir", q.dir)
			}
			return err
		}
		if !q.noSpace.Swap(true) {
			q.opts.Log.Error("no space for the metadata log: this node leaves the quorum until space is freed", "dir", q.dir, "err", err)
		}
		select {
		case <-time.After(noSpaceRetryInterval):
		case <-q.stopping:
			return err
		}
	}
}

// OutOfSpace reports whether the metadata log is waiting for disk space. The node's image and its
// view of the quorum are not updated meanwhile.
func (q *Quorum) OutOfSpace() bool { return q.noSpace.Load() }
