package fetcher

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// A new replica has gigabytes to fetch, and competes with producers for disks, CPUs and network. Partitions that are
// catching up therefore use a separate replica fetcher and connection, so that in-sync partitions never wait behind
// a large response. The catch-up fetcher yields while producers are waiting for appends on this broker or on the
// source broker.

const (
	// yieldFetchBytes is the fetch size while the fetcher yields to producers, which compete with it for the CPU.
	// Copying this many bytes takes 0.1 to 0.2 ms, about as long as a produce request, and longer under CPU contention.
	// Smaller sizes cost more and gain nothing.
	yieldFetchBytes = 256 << 10
	// yieldPauseFactor is the pause after a fetch as a multiple of its duration, and maxYieldPause is the longest pause.
	// Under constant produce load a replica still gets a few megabytes a second.
	yieldPauseFactor = 3
	maxYieldPause    = 50 * time.Millisecond
	// urgentFetchBytes is the fetch size when the replica must reduce its lag, or when each fetch is synced. If each
	// fetch is synced, producers wait for the disk, and a smaller sync would take nearly as long.
	urgentFetchBytes = 1 << 20
	// catchUpRatio is how many records must be fetched per newly produced record, regardless of pauses. Otherwise
	// the replica would never catch up.
	catchUpRatio = 2
)

// catchUpPacer decides how a catch-up fetcher yields. It is a state machine without a clock.
type catchUpPacer struct {
	until   time.Time // Until this time, producers are expected to be waiting for appends.
	deficit int64     // Records to fetch before the next pause.
	synced  bool      // The last response had to be synced.
}

// fetchBytes returns the number of bytes to fetch, at most allowed.
func (p *catchUpPacer) fetchBytes(now time.Time, allowed int) int {
	switch {
	case !now.Before(p.until):
		return allowed
	case p.deficit > 0, p.synced:
		return min(allowed, urgentFetchBytes)
	}
	return min(allowed, yieldFetchBytes)
}

// recordProgress records how many records were fetched and how many were produced since the last call.
func (p *catchUpPacer) recordProgress(fetched, written int64) {
	p.deficit = max(0, p.deficit+catchUpRatio*written-fetched)
}

// pauseAfter returns how long to pause after a fetch. took is the duration of the fetch, and busy is how much longer
// to yield to producers.
func (p *catchUpPacer) pauseAfter(now time.Time, took, busy time.Duration) time.Duration {
	p.until = now.Add(busy)
	if busy <= 0 || p.deficit > 0 {
		return 0
	}
	return min(yieldPauseFactor*took, maxYieldPause)
}

// recordProgress records how many records of a partition were fetched and how many were produced meanwhile.
func (f *fetcher) recordProgress(x *partitionState, committed model.Offset) {
	written := model.Offset(0)
	if x.lastHighWatermark != model.NoOffset {
		written = max(0, committed-x.lastHighWatermark)
	}
	x.lastHighWatermark = committed
	f.pacer.recordProgress(int64(x.Log().End()-x.position.End), int64(written))
}

// yieldToProducers pauses after a fetch if producers are waiting for appends on this broker or on the source broker.
// sent is when the fetch was sent, and sourceBusy is the busy time from the source's response. An assignment change
// ends the pause.
func (f *fetcher) yieldToProducers(ctx context.Context, sent time.Time, sourceBusy time.Duration) {
	now := time.Now()
	rest := f.pacer.pauseAfter(now, now.Sub(sent), max(sourceBusy, f.manager.replicas.YieldTime()))
	if rest <= 0 {
		return
	}
	t := time.NewTimer(rest)
	defer t.Stop()
	select {
	case <-t.C:
	case <-f.wake:
	case <-ctx.Done():
	}
}
