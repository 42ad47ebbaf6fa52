package kafkaapi

import (
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// A follower fetches all its partitions on a leader, perhaps thousands, in one session, hundreds of times a second.
// Each fetch therefore reads only the partitions that it names and those that changed. Between fetches, a watch
// stays registered at the partitions.
//
// Some updates are not urgent and trigger no wakeup: the leader must hear from an out-of-sync follower, and the
// follower must learn the leader's position. The session therefore periodically rechecks its "open" partitions. A
// partition with nothing left to report is idle until it changes. Idle partitions are rechecked too, a few at a
// time, so that a missed wakeup only delays an update.
const (
	// lookAgain is the interval for rechecking open partitions.
	lookAgain = 500 * time.Millisecond
	// lookAtAll is the time within which every partition is rechecked.
	lookAtAll = 15 * time.Second
)

// watch is what wakes the session of a follower.
type watch struct {
	// The fetch in progress owns the following fields.

	looked time.Time // When the open partitions were last checked. Zero forces a check of all partitions.
	open   []*cachedPart
	turn   int // The next index in the round-robin over all partitions.

	mu struct {
		sync.Mutex
		due []*cachedPart
		who partition.Waker // The fetch that waits, or nil.
	}
}

// watched is how a session watches one partition.
type watched struct {
	// Owned by the fetch in progress.

	open bool      // It is in the watch's list.
	calm time.Time // Since when the partition has had nothing to report; zero if it has.

	// The lock of the watch guards the rest.

	due       bool
	forgotten bool
	spot      *spot // Nil while not registered at the partition.
}

// spot is a registration for the next change of a partition.
type spot struct {
	watch *watch
	part  *cachedPart
	at    *partition.Partition
	need  *partition.FetchWait
}

// Wake marks the partition as due and wakes the waiting fetch. See [partition.Waker].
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

// want includes a partition in the next read.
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

// wake sets the fetch to wake, or nil for none. It reports whether a partition is already due, for which no wakeup
// will come.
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

// inTurn returns the next partitions of the round-robin, in proportion to the time passed.
func (w *watch) inTurn(all []*cachedPart, passed time.Duration) []*cachedPart {
	if w.turn >= len(all) {
		w.turn = 0
	}
	from := w.turn
	w.turn = min(len(all), from+1+int(float64(len(all))*passed.Seconds()/lookAtAll.Seconds()))
	return all[from:w.turn]
}

// stay keeps watching the partitions that were read. Those on which the follower is behind become due again, with
// those that returned records last so that no other starves. It reports whether any changed meanwhile.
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

// keepOpen keeps a partition in the open list until it has been quiet for lookAgain. The delay is needed because
// the image, and with it the ISR, may be slightly stale.
func (w *watch) keepOpen(p *fetchPart, served bool, now time.Time) {
	c, s := p.cached, &p.read.State
	calm := served && p.inSync && p.want.From == s.End && s.HighWatermark == s.End && c.knows(s)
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
	s.need = partition.NewFetchWait(s, 1, partition.ReadToLogEnd)
	c.spot = s
	w.mu.Unlock()
	if was != nil {
		was.at.CancelAwaitData(was.need)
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
		s.at.CancelAwaitData(s.need)
	}
}
