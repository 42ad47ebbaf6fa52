package replicas

import (
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A follower in a chain (replication.mode=chain) has two copiers: one asks the replica
// before it, the other the leader, as if there were no chain. While records come from the
// one, the other asks for none, and a [reporter] tells the leader what is here. When they
// stay away, because nobody writes or because the replica before is gone or slow, the
// leader is asked again: so a record that comes alone takes the short way, and a chain
// never waits for a member that does not work.

// chainPatience is how long a follower relies on the replica before it, after that gave
// records.
const chainPatience = 200 * time.Millisecond

// link is the place of a follower in a chain.
type link struct {
	before model.NodeID              // Whom it copies.
	by     *copier                   // The lock of copiers guards it.
	fed    atomic.Pointer[time.Time] // When that last gave records: nil if it has to again.
}

// relies is how much longer the leader need not be asked for records.
func (l *link) relies(now time.Time) time.Duration {
	if l == nil {
		return 0
	}
	fed := l.fed.Load()
	if fed == nil {
		return 0
	}
	return fed.Add(chainPatience).Sub(now)
}
