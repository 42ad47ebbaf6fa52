package raft

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Kind is what a request wants.
type Kind uint8

// Kafka's requests. PreVote is a Vote that binds nobody.
const (
	PreVote Kind = iota
	Vote
	BeginEpoch
	EndEpoch
	Fetch
	FetchSnapshot
)

// Request is what replicas ask each other.
type Request struct {
	Kind     Kind
	From, To Replica // To is Nobody if any node will do.
	Epoch    model.Epoch
	// Last is the end of the asker's log, in votes and fetches.
	Last Position
	// Committed is what the asker of a Fetch knows to be committed.
	Committed model.Offset
	// Successors are who should lead after an EndEpoch, the best first.
	Successors []Replica
	sequence   int
}

// Answer is what they say. Whoever answers says who leads, if he knows.
type Answer struct {
	Error   wire.ErrorCode
	Epoch   model.Epoch
	Leader  model.NodeID
	Granted bool // A vote.
	// Of a Fetch: what is committed, and if the asker has another log, where his
	// ends to agree with this one, or the snapshot that he needs.
	Committed           model.Offset
	Diverging, Snapshot *Position
}

// Take returns what is to be asked, and forgets it.
func (m *Machine) Take() []Request {
	out := m.out
	m.out = nil
	return out
}

// leader is the voter that is followed, as far as it is known.
func (m *Machine) leader() Replica {
	for _, v := range m.Voters() {
		if v.ID == m.hard.Leader {
			return v.Replica
		}
	}
	return Replica{ID: m.hard.Leader}
}

// ask asks for the votes that are missing.
func (m *Machine) ask(now time.Time) {
	if m.role != Prospective && m.role != Candidate || now.Before(m.retry) {
		return
	}
	m.retry = now.Add(m.opts.ElectionTimeout / 4)
	kind := PreVote
	if m.role == Candidate {
		kind = Vote
	}
	m.others(func(r Replica) {
		// Who refused a PreVote may hear only now that the leader is gone.
		if granted, answered := m.votes[r]; !answered || !granted && kind == PreVote {
			m.out = append(m.out, Request{Kind: kind, From: m.opts.Self, To: r, Epoch: m.hard.Epoch, Last: m.last()})
		}
	})
}

// begin tells the voters that do not fetch, or all of them, that there is an epoch.
func (m *Machine) begin(now time.Time, all bool) {
	m.others(func(r Replica) {
		if all || !now.Before(m.beginAt(r)) {
			m.member(r).begun = now
			m.out = append(m.out, Request{Kind: BeginEpoch, From: m.opts.Self, To: r, Epoch: m.hard.Epoch})
		}
	})
}

// beginAt is when a voter is told again.
func (m *Machine) beginAt(r Replica) time.Time {
	x := m.member(r)
	fetch, begun := x.LastFetch.Add(m.opts.FetchTimeout/2), x.begun.Add(m.opts.FetchTimeout/4)
	if begun.After(fetch) {
		return begun
	}
	return fetch
}

// fetch asks for more of the log, once all that is there is synced: who is asked
// takes it for that.
func (m *Machine) fetch(now time.Time, from Replica) {
	if m.fetching || now.Before(m.retry) || m.synced < m.end && m.without != ruleSyncedFollower {
		return
	}
	m.fetching = true
	m.sequence++
	m.out = append(m.out, Request{
		Kind: Fetch, From: m.opts.Self, To: from, Epoch: m.hard.Epoch, Last: m.last(), Committed: m.committed, sequence: m.sequence,
	})
}

// fetchAt is when fetch has something to do; a fetch on its way wakes by its
// answer.
func (m *Machine) fetchAt() time.Time {
	if m.fetching {
		return time.Time{}
	}
	return m.retry
}

// Do is what an answer wants of the log.
type Do uint8

// Nothing, or one of these.
const (
	Nothing Do = iota
	// Append the records of the answer, sync them, and then call Learn.
	Append
	// Truncate the log to the offset of the position.
	Truncate
	// Restore the snapshot at the position, in place of the log. Nothing is fetched
	// until that is told by Restored, or by Failed.
	Restore
)

// Answered takes the answer to a request.
func (m *Machine) Answered(now time.Time, r Request, a Answer) (Do, Position) {
	current := r.Kind != Fetch || r.sequence == m.sequence && m.fetching
	if r.Kind == Fetch && current {
		m.fetching = false
	}
	if m.hear(now, a.Epoch, a.Leader) || !current || r.Epoch != m.hard.Epoch {
		return Nothing, Position{}
	}
	switch {
	case r.Kind == PreVote && m.role == Prospective, r.Kind == Vote && m.role == Candidate:
		if a.Error == wire.None {
			m.vote(now, r.To, a.Granted)
		}
	case r.Kind == Fetch && m.role == Follower:
		return m.continued(now, r, a)
	case r.Kind == Fetch:
		m.retry = now.Add(m.opts.Retry)
	}
	return Nothing, Position{}
}

// Failed says that no answer came.
func (m *Machine) Failed(now time.Time, r Request) {
	if r.Kind == Fetch && r.sequence == m.sequence {
		m.fetching, m.retry = false, now.Add(m.opts.Retry)
	}
}

// Gone says that where the leader was no process listens any more. A follower asks soon
// whether others would vote, as they do if they see the same.
func (m *Machine) Gone(now time.Time) {
	if m.role == Follower {
		m.fetched = false
		m.until = earlier(m.until, now.Add(m.turn()))
	}
}

// Heard says that the leader sends a snapshot, which may take long.
func (m *Machine) Heard(now time.Time) {
	if m.role == Follower {
		m.until = now.Add(m.opts.FetchTimeout)
	}
}

// continued is what the leader's answer to a fetch means for the log.
func (m *Machine) continued(now time.Time, r Request, a Answer) (Do, Position) {
	switch {
	case a.Error == wire.NotLeaderOrFollower && a.Leader == model.NoNode:
		m.unattach(now, m.hard.Epoch) // It says itself that it leads no more.
		return Nothing, Position{}
	case a.Error != wire.None:
		m.retry = now.Add(m.opts.Retry)
		return Nothing, Position{}
	}
	do, at := Append, r.Last
	if a.Snapshot != nil {
		do, at = Restore, *a.Snapshot
	} else if a.Diverging != nil {
		do, at = Truncate, m.endOf(a.Diverging.Epoch)
		if at.Epoch == a.Diverging.Epoch {
			at.Offset = min(at.Offset, a.Diverging.Offset)
		}
	}
	if do != Append && at.Offset < m.committed {
		// No leader lacks what is committed: this one is none, whatever it says.
		m.retry = now.Add(m.opts.Retry)
		return Nothing, Position{}
	}
	m.fetched, m.fetching, m.opts.UnanimousUntil = true, do == Restore, time.Time{}
	m.Heard(now)
	return do, at
}

// hear takes note of an epoch and its leader, and reports whether that was news.
func (m *Machine) hear(now time.Time, epoch model.Epoch, leader model.NodeID) bool {
	if epoch == LastEpoch && m.hard.Epoch < LastEpoch {
		return false
	}
	news := epoch > m.hard.Epoch
	if leader == m.opts.Self.ID {
		leader = model.NoNode // It led, before it was restarted or resigned.
	}
	switch {
	case leader != model.NoNode && (news || epoch == m.hard.Epoch && m.hard.Leader == model.NoNode):
		m.follow(now, epoch, leader)
		return true
	case news:
		m.unattach(now, epoch)
	}
	return news
}
