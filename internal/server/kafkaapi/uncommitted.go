package kafkaapi

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// leastCommitWait is how long the leader's own disk may take until it has what
// was there when a request came.
const leastCommitWait = 5 * time.Second

// followerGrace is how long a request waits for followers to replicate what the leader had when
// it came. It covers a healthy round of replication; after it the high watermark is used as it
// is, which is what Kafka does at once.
const followerGrace = 200 * time.Millisecond

// uncommitted is a partition that has records below an offset, and not all of them
// committed, when a request comes that asks about them. A producer with acks=1
// has been answered by then, and who asks after that must find its records.
type uncommitted struct {
	replica *partition.Partition
	end     model.Offset
	epoch   model.Epoch
	// replicated says that the commit depends on followers, and not only on the leader's disk.
	replicated bool
}

// everything stands for where a log ends.
const everything = partition.ToCommitted

// addUncommitted adds a partition to a list, if what it has below an offset is
// not all committed and can be.
func addUncommitted(all []uncommitted, replica *partition.Partition, below model.Offset) []uncommitted {
	state, err := replica.State(model.NoEpoch)
	if below == everything {
		below = state.End
	}
	if err != nil || below <= state.Committed || below > state.End || state.UnderMinISR {
		return all
	}
	return append(all, uncommitted{replica, below, state.Epoch, state.Replicated})
}

// bell is rung when a partition may have got as far as somebody waits for.
type bell chan struct{}

// Wake rings. See [partition.Waker].
func (b bell) Wake() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// awaitCommitted waits until all that was there is committed, and returns the
// partitions whose own disk takes too long. Slow followers do not make a partition late.
func (s *session) awaitCommitted(all []uncommitted, patience time.Duration) (late map[*partition.Partition]bool) {
	var local, replicated []uncommitted
	for _, u := range all {
		if u.replicated {
			replicated = append(replicated, u)
		} else {
			local = append(local, u)
		}
	}
	s.awaitAll(replicated, followerGrace)
	return s.awaitAll(local, patience)
}

// awaitAll returns the partitions that are still uncommitted when the time is up.
func (s *session) awaitAll(all []uncommitted, patience time.Duration) (late map[*partition.Partition]bool) {
	if len(all) == 0 {
		return nil
	}
	began := s.opts.Now()
	defer func() { s.call.idle += s.opts.Now().Sub(began) }()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	done := make(bell, 1)
	for i, u := range all {
		for u.replica.AwaitCommitted(u.end, u.epoch, done) {
			select {
			case <-done:
				continue
			case <-timer.C:
			case <-s.ctx.Done():
			}
			u.replica.ForgetCommit(done)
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
