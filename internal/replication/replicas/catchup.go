package replicas

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A new replica has gigabytes to fetch, and producers share its disks, CPUs and network. Partitions that are
// catching up therefore use a separate replica fetcher and connection, so that in-sync partitions never wait behind
// a large response. That fetcher yields while appends are awaited on this broker or on the source.

const (
	// pursuitPiece is the fetch size while yielding. Producers compete for the CPU that copies, and this size takes
	// 0.1 to 0.2 ms: about as long as a produce request, and longer under CPU contention. Smaller sizes cost more
	// and gain nothing.
	pursuitPiece = 256 << 10
	// pursuitRest is the pause after a fetch as a multiple of its duration, and pursuitPause is the longest pause.
	// Under constant produce load a replica still gets a few megabytes a second.
	pursuitRest  = 3
	pursuitPause = 50 * time.Millisecond
	// pursuitHaste is the fetch size when the replica must gain on the leader, or when each fetch is synced. In the
	// latter case producers wait for the disk, and a smaller sync takes nearly as long.
	pursuitHaste = 1 << 20
	// pursuitLead is how many records must be fetched per newly produced record, regardless of pauses. Otherwise
	// the replica would never catch up.
	pursuitLead = 2
)

// pursuit decides how a catch-up fetcher yields. It is a state machine without a clock.
type pursuit struct {
	until time.Time // Appends are expected to be awaited until then.
	owed  int64     // Records to fetch before the next pause.
	syncs bool      // The last response had to be synced.
}

// most returns the number of bytes to fetch, at most allowed.
func (p *pursuit) most(now time.Time, allowed int) int {
	switch {
	case !now.Before(p.until):
		return allowed
	case p.owed > 0, p.syncs:
		return min(allowed, pursuitHaste)
	}
	return min(allowed, pursuitPiece)
}

// got records how many records were fetched and how many were produced since the last call.
func (p *pursuit) got(came, written int64) {
	p.owed = max(0, p.owed+pursuitLead*written-came)
}

// rest returns the pause after a fetch that lasted took, given that appends are awaited for another busy.
func (p *pursuit) rest(now time.Time, took, busy time.Duration) time.Duration {
	p.until = now.Add(busy)
	if busy <= 0 || p.owed > 0 {
		return 0
	}
	return min(pursuitRest*took, pursuitPause)
}

// gained records how many records of a partition were fetched and how many were produced meanwhile.
func (c *copier) gained(x *copied, committed model.Offset) {
	written := model.Offset(0)
	if x.goal != model.NoOffset {
		written = max(0, committed-x.goal)
	}
	x.goal = committed
	c.pursuit.got(int64(x.Log().End()-x.at.End), int64(written))
}

// giveWay pauses after a fetch that was sent at asked, if appends are awaited on this broker or on the source.
// there is the busy time from the source's response. An assignment change ends the pause.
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
