package leaders

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/quota"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

const (
	// linkMemoryBytes limits the total size of the responses that one mirror holds on one broker. Each response may
	// exceed its share by one batch.
	linkMemoryBytes = 64 << 20
	// minResponseBytes and maxResponseBytes bound the size limit of a response. The maximum fills a link of 300 MB/s
	// with a round trip of 50 ms.
	minResponseBytes, maxResponseBytes = 1 << 20, 16 << 20
	maxPartitionBytes                  = 8 << 20
	// slowResponse is the duration from which a response counts as slow. It is well below requestTimeout.
	slowResponse = 2 * time.Second
	// maxFollowerWait limits how long a fetcher waits for the local followers, so that one partition with a stalled
	// follower does not stop the others.
	maxFollowerWait = 2 * time.Second
)

// responseSize is the limit of a fetcher's responses. It starts low, so that a slow link does not time out every request.
type responseSize int32

func (s responseSize) limit(fetchers int32, rate int64) int32 {
	n := min(max(int32(s), minResponseBytes), linkMemoryBytes/fetchers)
	if rate > 0 {
		n = int32(min(int64(n), rate/4+1))
	}
	return n
}

func (s *responseSize) adapt(size int, took time.Duration) {
	if took > slowResponse {
		*s /= 2
	} else {
		*s = max(*s, responseSize(min(2*size, maxResponseBytes)))
	}
}

// throttle limits the bytes per second of a link's fetchers.
type throttle struct {
	rate atomic.Int64 // 0 means no limit.
	mu   sync.Mutex
	pace quota.Pacer
	// pausedUntil is when the latest wait ends.
	pausedUntil time.Time
}

func (t *throttle) charge(size int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pace.Wait(t.rate.Load(), time.Now()) // The call only sets the rate, so its result is ignored.
	t.pace.Spend(size, time.Now())
}

// isBusy reports whether the throttle has held up a fetch just now.
func (t *throttle) isBusy() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rate.Load() > 0 && time.Since(t.pausedUntil) < pollInterval
}

// charge accounts for bytes that were fetched from the source.
func (l *link) charge(size int) {
	l.throttle.charge(size)
	l.fetchedBytes.Add(int64(size))
}

func (t *throttle) wait(ctx context.Context) {
	for rate := t.rate.Load(); rate > 0 && ctx.Err() == nil; rate = t.rate.Load() {
		t.mu.Lock()
		pause := t.pace.Wait(rate, time.Now())
		if pause > 0 {
			t.pausedUntil = time.Now().Add(pause)
		}
		t.mu.Unlock()
		if pause == 0 {
			return
		}
		backoff.Sleep(ctx, pause)
	}
}

// backlog keeps a fetcher from running so far ahead of the local followers that they leave the ISR. It counts the
// appended bytes in windows of maxResponseBytes. At the end of each window, the fetcher waits until the previous window
// is replicated, so fetching and replication still overlap.
type backlog struct {
	bytes             int
	previous, current map[*partition.Partition]partition.EpochEnd
}

func (b *backlog) add(t *task, size int) {
	if size == 0 {
		return
	}
	if b.current == nil {
		b.current = map[*partition.Partition]partition.EpochEnd{}
	}
	b.bytes, b.current[t.replica] = b.bytes+size, partition.EpochEnd{Epoch: t.epoch, End: t.state.End}
}

func (b *backlog) awaitFollowers(ctx context.Context) {
	if b.bytes < maxResponseBytes {
		return
	}
	deadline := time.Now().Add(maxFollowerWait)
	for replica, at := range b.previous {
		if committed := wake.NewSignal(); replica.AwaitCommitted(at.End, at.Epoch, committed) {
			committed.WaitOr(ctx, time.After(time.Until(deadline)))
			replica.CancelAwaitCommitted(committed)
		}
	}
	*b = backlog{previous: b.current}
}
