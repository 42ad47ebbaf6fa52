package leaders

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror/copystate"
)

// A source fills a response in the order of the request, but a fetch session rotates that order. While several
// partitions are behind, a fetcher therefore uses no session. It lists first the partitions whose records the source
// will delete first.

const (
	// fairRound makes about one fetch in eight ignore the estimates of time left, so that a wrong estimate cannot starve a partition.
	fairRound = 8
	// liveTime is how long a partition keeps its priority over those with a backlog, after it has last caught up.
	liveTime = 10 * time.Second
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

// rank estimates for each task how long it is until the source deletes its next record, and decides whether the order of
// the next requests matters.
func (f *fetcher) rank(now time.Time) {
	behind, least := 0, copystate.Never
	for _, t := range f.session.tasks {
		t.timeLeft, t.hasBacklog = -1, t.state.Checked && t.state.End < t.state.SourceEnd && now.Sub(t.caughtUpAt) >= liveTime
		if t.hasBacklog {
			t.timeLeft = t.state.TimeLeft(now, retentionOf(t.topic.Load()))
			least = min(least, t.timeLeft)
		}
		if t.hasBacklog || !t.state.Checked {
			behind++
		}
	}
	f.isContended = behind > 1 && least < copystate.Never
	f.link.deadlines.set(f, least)
}

// plan decides which tasks the next request lists, and reports whether there are any. The fetchers of a link share its
// throttle. While the throttle is the bottleneck, a fetcher whose backlog is less urgent than another's therefore
// fetches only its partitions without a backlog.
func (f *fetcher) plan() bool {
	s := &f.session
	s.defersBacklog = f.link.fetchedBytes.Load() < f.nextTurn && f.link.throttle.isBusy() && f.link.deadlines.isOutranked(f)
	s.isRanked = f.isContended || s.defersBacklog
	for _, t := range s.tasks {
		if !s.defersBacklog || !t.hasBacklog {
			return true
		}
	}
	return false
}

// tookTurn sets nextTurn after a response of the given size, if the request included the backlog.
func (f *fetcher) tookTurn(size int) {
	if !f.session.defersBacklog {
		f.nextTurn = f.link.fetchedBytes.Load() + int64(size)*fairRound*int64(f.link.busyFetchers.Load()-1)
	}
}

// order selects and sorts the tasks of a request without a session.
func (s *session) order() {
	if s.defersBacklog {
		s.changed = slices.DeleteFunc(s.changed, func(t *task) bool { return t.hasBacklog })
	} else if s.rounds++; s.rounds%fairRound != 0 {
		slices.SortStableFunc(s.changed, func(a, b *task) int { return cmp.Compare(a.timeLeft, b.timeLeft) })
	}
}

// deadlines holds, for each fetcher of a link, the shortest time until the source deletes records that the fetcher still needs.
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

// isOutranked reports whether another fetcher is much more urgent than f: it has less than half as much time left.
func (d *deadlines) isOutranked(f *fetcher) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	own, isRanked := d.left[f]
	return isRanked && slices.Min(slices.Collect(maps.Values(d.left))) < own/2
}
