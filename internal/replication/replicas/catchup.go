package replicas

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A new copy has gigabytes to get, and producers wait for the same disks, cores and wires.
// So partitions that catch up have a copier of their own, with a connection of its own: what
// is in sync waits for no large answer. And that copier gives way while somebody waits for
// appends, here or where it copies from.

const (
	// pursuitPiece is how many bytes it asks for at a time then. What a producer waits for is
	// a core that copies, and a core is done with this in a tenth of a millisecond or two: the
	// piece takes as long as a producer's request does, and longer where many want the cores.
	// Smaller ones cost more, and are no better.
	pursuitPiece = 256 << 10
	// pursuitRest is how many times as long as a piece took it rests, and pursuitPause how
	// long at most: a copy gets some megabytes a second where producers never rest.
	pursuitRest  = 3
	pursuitPause = 50 * time.Millisecond
	// pursuitHaste is how many bytes it asks for at a time when it has to get on, and where each
	// piece is synced: what producers wait for there is the disk, and a sync takes nearly as long
	// for a smaller one.
	pursuitHaste = 1 << 20
	// pursuitLead is how many records have to come for each that is written meanwhile, rest
	// or no rest: else a copy would never be done.
	pursuitLead = 2
)

// pursuit decides how a copier gives way. It is a machine: it has no clock.
type pursuit struct {
	until time.Time // Somebody waits for appends until then, as far as is known.
	owed  int64     // Records that have to come before the next rest.
	syncs bool      // The last piece had to be synced.
}

// most is how many bytes to ask for, of so many that are allowed.
func (p *pursuit) most(now time.Time, allowed int) int {
	switch {
	case !now.Before(p.until):
		return allowed
	case p.owed > 0, p.syncs:
		return min(allowed, pursuitHaste)
	}
	return min(allowed, pursuitPiece)
}

// got notes that records came, and that others were written since the last time.
func (p *pursuit) got(came, written int64) {
	p.owed = max(0, p.owed+pursuitLead*written-came)
}

// rest is how long to rest after a piece that took some time, when somebody waits for appends
// for a while yet.
func (p *pursuit) rest(now time.Time, took, busy time.Duration) time.Duration {
	p.until = now.Add(busy)
	if busy <= 0 || p.owed > 0 {
		return 0
	}
	return min(pursuitRest*took, pursuitPause)
}

// gained notes how much came of a partition, and how much was written meanwhile.
func (c *copier) gained(x *copied, committed model.Offset) {
	written := model.Offset(0)
	if x.goal != model.NoOffset {
		written = max(0, committed-x.goal)
	}
	x.goal = committed
	c.pursuit.got(int64(x.Log().End()-x.at.End), int64(written))
}

// giveWay rests after an answer that was asked for at some time, if somebody waits for appends
// here, or where it came from: there for a while, as the answer says. News end the rest.
func (c *copier) giveWay(ctx context.Context, asked time.Time, there time.Duration) {
	now := time.Now()
	rest := c.pursuit.rest(now, now.Sub(asked), max(there, c.owner.Busy()))
	if rest <= 0 {
		return
	}
	t := time.NewTimer(rest)
	defer t.Stop()
	select {
	case <-t.C:
	case <-c.wake:
	case <-ctx.Done():
	}
}
