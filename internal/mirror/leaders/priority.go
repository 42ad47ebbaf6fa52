package leaders

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/mirror/copystate"
)

// A source fills a response in the order of the request, and a fetch session takes turns among its partitions. While
// several partitions are behind, a fetcher therefore does without a session, and lists first what is deleted first.

const (
	// fairRound says that every eighth request is in random order, so that a wrong estimate starves no partition.
	fairRound = 8
	// liveTime is how long a partition that has caught up stays ahead of those that have a backlog.
	liveTime = 10 * time.Second
	// maxYield leaves a fetcher about an eighth of the throttle, because a response has the bytes of a quarter second.
	maxYield = 2 * time.Second
)

func retentionOf(t *metadata.MirrorTopic) copystate.Retention {
	r := copystate.Retention{Age: -1}
	if !strings.Contains(t.SourceSetting("cleanup.policy"), "delete") {
		return r
	}
	if millis, err := strconv.ParseInt(t.SourceSetting("retention.ms"), 10, 64); err == nil && millis >= 0 {
		r.Age = config.Millis(millis)
	}
	r.BySize = t.SourceSetting("retention.bytes") != "-1"
	return r
}

// rank estimates the time left for each task, and decides whether the order of the next requests matters.
func (f *fetcher) rank(now time.Time) {
	behind, least, hasLive := 0, copystate.Never, false
	for _, t := range f.session.tasks {
		switch {
		case !t.state.Checked: // Nothing is known before its first batch.
			t.timeLeft, behind = -1, behind+1
		case t.state.End >= t.state.SourceEnd || now.Sub(t.caughtUpAt) < liveTime:
			t.timeLeft, hasLive = -1, hasLive || t.state.End < t.state.SourceEnd
		default:
			t.timeLeft = t.state.TimeLeft(now, retentionOf(t.topic.Load()))
			behind, least = behind+1, min(least, t.timeLeft)
		}
	}
	f.session.isRanked = behind > 1 && least < copystate.Never
	f.mayYield = behind > 0 && !hasLive
	f.link.deadlines.set(f, least)
}

// order sorts the tasks of a request without a session.
func (s *session) order() {
	if s.rounds++; s.rounds%fairRound != 0 {
		slices.SortStableFunc(s.changed, func(a, b *task) int { return cmp.Compare(a.timeLeft, b.timeLeft) })
	}
}

// deadlines holds the least time left of each fetcher of a link.
type deadlines struct {
	mu   sync.Mutex
	left map[*fetcher]time.Duration
}

func (d *deadlines) set(f *fetcher, left time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.left == nil {
		d.left = map[*fetcher]time.Duration{}
	}
	d.left[f] = left
}

// isOutranked reports whether another fetcher has less than half as much time.
func (d *deadlines) isOutranked(f *fetcher) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	own, isRanked := d.left[f]
	return isRanked && slices.Min(slices.Collect(maps.Values(d.left))) < own/2
}

// yield leaves the throttle to a fetcher that needs it more. It does not wait while that one leaves it unused.
func (f *fetcher) yield(ctx context.Context) {
	for began := time.Now(); f.mayYield && ctx.Err() == nil && time.Since(began) < maxYield; {
		if !f.link.throttle.isBusy() || !f.link.deadlines.isOutranked(f) {
			return
		}
		backoff.Sleep(ctx, pollInterval/2)
	}
}
