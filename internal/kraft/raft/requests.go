package raft

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Kind is the type of a request.
type Kind uint8

// The KRaft request types. PreVote is a non-binding Vote.
const (
	PreVote Kind = iota
	Vote
	BeginEpoch
	EndEpoch
	Fetch
	FetchSnapshot
)

// Request is a request from one replica to another.
type Request struct {
	Kind     Kind
	From, To Replica // To is NoReplica if any node will do.
	Epoch    model.Epoch
	// Last is the sender's log end, in vote and fetch requests.
	Last Position
	// Committed is the sender's high watermark, in a Fetch.
	Committed model.Offset
	// Successors lists the preferred next leaders in an EndEpoch, best first.
	Successors []Replica
	sequence   int
}

// Answer is the response to a Request. It names the leader if the responder knows it.
type Answer struct {
	Error   wire.ErrorCode
	Epoch   model.Epoch
	Leader  model.NodeID
	Granted bool // The vote was granted.
	// A Fetch response carries the high watermark or, if the logs differ, the diverging position or the snapshot
	// that the fetcher needs.
	Committed           model.Offset
	Diverging, Snapshot *Position
}

// Take returns and clears the outgoing requests.
func (m *Machine) Take() []Request {
	out := m.out
	m.out = nil
	return out
}

// leader returns the current leader, with its directory id if known.
func (m *Machine) leader() Replica {
	for _, v := range m.Voters() {
		if v.ID == m.hard.Leader {
			return v.Replica
		}
	}
	return Replica{ID: m.hard.Leader}
}

// ask requests the outstanding votes.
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
		// A voter that rejected a PreVote may have noticed since that the leader is gone.
		if granted, answered := m.votes[r]; !answered || !granted && kind == PreVote {
			m.out = append(m.out, Request{Kind: kind, From: m.opts.Self, To: r, Epoch: m.hard.Epoch, Last: m.last()})
		}
	})
}

// begin sends BeginEpoch to the voters that are not fetching, or to all voters.
func (m *Machine) begin(now time.Time, all bool) {
	m.others(func(r Replica) {
		if all || !now.Before(m.beginAt(r)) {
			m.member(r).begun = now
			m.out = append(m.out, Request{Kind: BeginEpoch, From: m.opts.Self, To: r, Epoch: m.hard.Epoch})
		}
	})
}

// beginAt returns when BeginEpoch is next due for a voter.
func (m *Machine) beginAt(r Replica) time.Time {
	x := m.member(r)
	fetch, begun := x.LastFetch.Add(m.opts.FetchTimeout/2), x.begun.Add(m.opts.FetchTimeout/4)
	if begun.After(fetch) {
		return begun
	}
	return fetch
}

// fetch sends a Fetch once the whole log is synced, because the leader treats the fetch offset as an
// acknowledgement.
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

// fetchAt returns when the next fetch is due, or the zero time while one is in flight.
func (m *Machine) fetchAt() time.Time {
	if m.fetching {
		return time.Time{}
	}
	return m.retry
}

// Do is the log operation that a response requires.
type Do uint8

// The log operations.
const (
	Nothing Do = iota
	// Append the records of the response, sync them, and then call UpdateHighWatermark.
	Append
	// Truncate the log to the offset of the position.
	Truncate
	// Restore replaces the log with the snapshot at the position. Fetching pauses until Restored or RequestFailed is
	// called.
	Restore
)

// Answered handles the response to a request.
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

// Failed reports that a request got no response.
func (m *Machine) Failed(now time.Time, r Request) {
	if r.Kind == Fetch && r.sequence == m.sequence {
		m.fetching, m.retry = false, now.Add(m.opts.Retry)
	}
}

// Gone reports that no process is listening at the leader's address. A follower then starts a pre-vote early, which
// succeeds if the other voters see the same.
func (m *Machine) Gone(now time.Time) {
	if m.role == Follower {
		m.fetched = false
		m.until = earlier(m.until, now.Add(m.turn()))
	}
}

// Heard resets the fetch timeout, for example during a long snapshot download.
func (m *Machine) Heard(now time.Time) {
	if m.role == Follower {
		m.until = now.Add(m.opts.FetchTimeout)
	}
}

// continued maps the leader's fetch response to a log operation.
func (m *Machine) continued(now time.Time, r Request, a Answer) (Do, Position) {
	switch {
	case a.Error == wire.NotLeaderOrFollower && a.Leader == model.NoNode:
		m.unattach(now, m.hard.Epoch) // The leader has stepped down.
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
		// A valid leader has every committed record, so ignore this response.
		m.retry = now.Add(m.opts.Retry)
		return Nothing, Position{}
	}
	m.fetched, m.fetching, m.opts.UnanimousUntil = true, do == Restore, time.Time{}
	m.Heard(now)
	return do, at
}

// hear records an epoch and its leader, and reports whether either was new.
func (m *Machine) hear(now time.Time, epoch model.Epoch, leader model.NodeID) bool {
	if epoch == LastEpoch && m.hard.Epoch < LastEpoch {
		return false
	}
	news := epoch > m.hard.Epoch
	if leader == m.opts.Self.ID {
		leader = model.NoNode // This replica led before it restarted or resigned.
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
