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

// A source fills a response in the order of the request, and a fetch session takes turns among its partitions. While
// several partitions are behind, a fetcher therefore does without a session, and lists first what is deleted first.

const (
	// fairRound says that about an eighth of the fetches ignore the estimates, so that a wrong one starves no partition.
	fairRound = 8
	// liveTime is how long a partition that has caught up stays ahead of those that have a backlog.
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

// rank estimates the time left for each task, and decides whether the order of the next requests matters.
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

// plan decides what the next request lists, and reports whether that is anything. The fetchers of a link share its
// throttle. So one whose backlog can wait fetches only for its other partitions while the throttle is the limit.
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

// tookTurn notes the size of a response.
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
