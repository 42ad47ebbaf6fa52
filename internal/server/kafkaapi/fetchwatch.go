package kafkaapi

import (
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// A follower has all its partitions of a leader in one session, thousands perhaps, and
// fetches hundreds of times in a second. So its fetches look only at those that it named,
// and at those that had something new: between fetches a watch stays at the partitions.
//
// Some things wake nobody, because they do not hurry: a leader has to hear a follower that
// is not in sync, and a follower how far the leader is. So the session looks again, by
// itself, at partitions that are open. One at which nothing is left to say is at rest until
// something happens there. Those that are at rest are looked at, too, a few at a time: what
// nobody thought of is then late, and not lost.
const (
	// lookAgain is how often a session looks at what is open.
	lookAgain = 500 * time.Millisecond
	// lookAtAll is how long it takes until each partition had its turn.
	lookAtAll = 15 * time.Second
)

// watch is what wakes the session of a follower.
type watch struct {
	// What follows belongs to the fetch under way.

	looked time.Time // At what was open; zero has the next look be at all.
	open   []*cachedPart
	turn   int // Whose turn is next, of all partitions.

	mu struct {
		sync.Mutex
		due []*cachedPart
		who partition.Waker // The fetch that waits, or nil.
	}
}

// watched is how a session watches one partition.
type watched struct {
	// Of the fetch under way.

	open bool      // It is in the watch's list.
	calm time.Time // Since when nothing happens, and nothing is left to say; zero if not so.

	// The lock of the watch guards the rest.

	due       bool
	forgotten bool
	spot      *spot // Nil while nobody waits at the partition.
}

// spot waits at a partition for the next thing that happens there.
type spot struct {
	watch *watch
	part  *cachedPart
	at    *partition.Partition
	need  *partition.Need
}

// Wake hears that something happened. See [partition.Waker].
func (s *spot) Wake() {
	w := s.watch
	w.mu.Lock()
	if s.part.watched.spot == s {
		s.part.watched.spot = nil
	}
	w.wantLocked(s.part)
	who := w.mu.who
	w.mu.Unlock()
	if who != nil {
		who.Wake()
	}
}

// want has the next look include a partition.
func (w *watch) want(c *cachedPart) {
	w.mu.Lock()
	w.wantLocked(c)
	w.mu.Unlock()
}

func (w *watch) wantLocked(c *cachedPart) {
	if !c.watched.due && !c.watched.forgotten {
		c.watched.due = true
		w.mu.due = append(w.mu.due, c)
	}
}

// wake says who is woken from now on; nil is nobody. It reports whether a partition is due
// already, of which nobody was woken.
func (w *watch) wake(who partition.Waker) (late bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.who = who
	return len(w.mu.due) > 0
}

// take returns the partitions to look at, of all that the session has.
func (w *watch) take(all []*cachedPart, now time.Time) []*cachedPart {
	due, passed := w.takeDue(), now.Sub(w.looked)
	if passed < lookAgain {
		return due
	}
	open, everything := w.open, w.looked.IsZero()
	w.open, w.looked = nil, now
	for _, c := range open {
		c.watched.open = false
	}
	if everything {
		return all
	}
	var seen places[*cachedPart]
	list := make([]*cachedPart, 0, len(due)+len(open))
	for _, some := range [][]*cachedPart{due, open, w.inTurn(all, passed)} {
		for _, c := range some {
			if _, isNew := seen.at(c); isNew {
				list = append(list, c)
			}
		}
	}
	return list
}

// takeDue returns what is due, and forgets that it is.
func (w *watch) takeDue() []*cachedPart {
	w.mu.Lock()
	defer w.mu.Unlock()
	due := w.mu.due
	w.mu.due = nil
	for _, c := range due {
		c.watched.due, c.watched.calm = false, time.Time{}
	}
	return due
}

// inTurn returns those whose turn it is, after some time.
func (w *watch) inTurn(all []*cachedPart, passed time.Duration) []*cachedPart {
	if w.turn >= len(all) {
		w.turn = 0
	}
	from := w.turn
	w.turn = min(len(all), from+1+int(float64(len(all))*passed.Seconds()/lookAtAll.Seconds()))
	return all[from:w.turn]
}

// stay watches partitions that were looked at. Those that have more than the follower are
// due again, who gave records last, so that no other starves. It reports whether one has
// changed meanwhile.
func (w *watch) stay(parts []fetchPart, now time.Time) (changed bool) {
	for _, gave := range []bool{false, true} {
		for i := range parts {
			p := &parts[i]
			if gave != (p.read.View.Size() > 0) {
				continue
			}
			served := p.partition != nil && p.err == nil && p.read.Diverged == nil
			if !served || p.want.From < p.read.State.End {
				w.want(p.cached)
			}
			if served && !w.stayAt(p) {
				w.want(p.cached)
				changed = true
			}
			w.keepOpen(p, served, now)
		}
	}
	return changed
}

// keepOpen notes a partition that was looked at, and is not at rest yet. It has to be calm
// for a while: the image may be of a moment ago, and with it the in-sync set.
func (w *watch) keepOpen(p *fetchPart, served bool, now time.Time) {
	c, s := p.cached, &p.read.State
	calm := served && p.inSync && p.want.From == s.End && s.Committed == s.End && c.knows(s)
	switch {
	case !calm:
		c.watched.calm = time.Time{}
	case c.watched.calm.IsZero():
		c.watched.calm = now
	case now.Sub(c.watched.calm) >= lookAgain:
		return
	}
	if !c.watched.open {
		c.watched.open = true
		w.open = append(w.open, c)
	}
}

// stayAt watches one partition; false if it has changed since it was read.
func (w *watch) stayAt(p *fetchPart) bool {
	c := &p.cached.watched
	w.mu.Lock()
	was := c.spot
	if was != nil && was.at == p.partition {
		w.mu.Unlock()
		return true
	}
	s := &spot{watch: w, part: p.cached, at: p.partition}
	s.need = partition.NewNeed(s, 1, partition.Everything)
	c.spot = s
	w.mu.Unlock()
	if was != nil {
		was.at.ForgetData(was.need)
	}
	if p.partition.AwaitData(p.read.State, s.need) {
		return true
	}
	w.mu.Lock()
	if c.spot == s {
		c.spot = nil
	}
	w.mu.Unlock()
	return false
}

// forget ends the watch at a partition that is not in the session any more.
func (w *watch) forget(c *cachedPart) {
	w.mu.Lock()
	s := c.watched.spot
	c.watched.spot, c.watched.forgotten = nil, true
	w.mu.Unlock()
	if s != nil {
		s.at.ForgetData(s.need)
	}
}
