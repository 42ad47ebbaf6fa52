package kafkaapi

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// minCommitWait is how long a request waits for the leader's own disk to commit earlier records.
const minCommitWait = 5 * time.Second

// followerGrace is how long a request waits for followers to replicate the records that the leader had when the
// request arrived. It covers a healthy round of replication. After that, the current high watermark is used. Kafka
// uses it without waiting.
const followerGrace = 200 * time.Millisecond

// uncommitted is a partition that still has uncommitted records below some offset when a request about those records
// arrives. An acks=1 producer may already have its acknowledgement, so the request must see the records.
type uncommitted struct {
	replica *partition.Partition
	end     model.Offset
	epoch   model.Epoch
	// replicated says that the commit depends on followers, and not only on the leader's disk.
	replicated bool
}

// logEnd stands for the log end offset.
const logEnd = partition.ToHighWatermark

// addUncommitted appends a partition to all if it has uncommitted records below an offset and is able to commit
// them.
func addUncommitted(all []uncommitted, replica *partition.Partition, below model.Offset) []uncommitted {
	state, err := replica.State(model.NoEpoch)
	if below == logEnd {
		below = state.End
	}
	if err != nil || below <= state.HighWatermark || below > state.End || state.UnderMinISR {
		return all
	}
	return append(all, uncommitted{replica, below, state.Epoch, state.Replicated})
}

// awaitCommitted waits until the records that existed when the request arrived are committed. It returns the
// partitions that are late because the leader's own disk is too slow. Slow followers do not make a partition late.
func (h *partitionHandler) awaitCommitted(c *call, all []uncommitted, timeout time.Duration) (late map[*partition.Partition]bool) {
	var local, replicated []uncommitted
	for _, u := range all {
		if u.replicated {
			replicated = append(replicated, u)
		} else {
			local = append(local, u)
		}
	}
	h.awaitAll(c, replicated, followerGrace)
	return h.awaitAll(c, local, timeout)
}

// awaitAll returns the partitions that are still uncommitted when the time is up.
func (h *partitionHandler) awaitAll(c *call, all []uncommitted, timeout time.Duration) (late map[*partition.Partition]bool) {
	if len(all) == 0 {
		return nil
	}
	began := h.now()
	defer func() { c.idle += h.now().Sub(began) }()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	done := wake.NewSignal()
	for i, u := range all {
		for u.replica.AwaitCommitted(u.end, u.epoch, done) {
			select {
			case <-done:
				continue
			case <-timer.C:
			case <-c.conn.ctx.Done():
			}
			u.replica.CancelAwaitCommitted(done)
			return stillUncommitted(all[i:])
		}
	}
	return nil
}

func stillUncommitted(all []uncommitted) map[*partition.Partition]bool {
	late := map[*partition.Partition]bool{}
	for _, u := range all {
		if done, err := u.replica.Acknowledged(u.end, u.epoch); !done && err == nil {
			late[u.replica] = true
		}
	}
	return late
}
