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
	From, To Replica // To is NoReplica if the request may go to any node.
	Epoch    model.Epoch
	// Last is the sender's log end, in vote and fetch requests.
	Last Position
	// HighWatermark is the sender's high watermark, in a Fetch.
	HighWatermark model.Offset
	// Successors lists the preferred next leaders in an EndEpoch, best first.
	Successors []Replica
	sequence   int
}

// Response is the response to a Request. It names the leader if the responder knows it.
type Response struct {
	Error   wire.ErrorCode
	Epoch   model.Epoch
	Leader  model.NodeID
	Granted bool // The vote was granted.
	// A Fetch response carries the high watermark or, if the logs differ, the diverging position or the snapshot
	// that the fetcher needs.
	HighWatermark       model.Offset
	Diverging, Snapshot *Position
}

// TakeRequests returns and clears the outgoing requests.
func (m *Machine) TakeRequests() []Request {
	out := m.outbox
	m.outbox = nil
	return out
}

// leader returns the current leader, with its directory id if known.
func (m *Machine) leader() Replica {
	for _, v := range m.Voters() {
		if v.ID == m.state.Leader {
			return v.Replica
		}
	}
	return Replica{ID: m.state.Leader}
}

// requestVotes requests the outstanding votes.
func (m *Machine) requestVotes(now time.Time) {
	if m.role != Prospective && m.role != Candidate || now.Before(m.retryAt) {
		return
	}
	m.retryAt = now.Add(m.opts.ElectionTimeout / 4)
	kind := PreVote
	if m.role == Candidate {
		kind = Vote
	}
	m.forEachOtherVoter(func(r Replica) {
		// Ask again after a rejected PreVote, because the voter may since have noticed that the leader is gone.
		if granted, responded := m.votes[r]; !responded || !granted && kind == PreVote {
			m.outbox = append(m.outbox, Request{Kind: kind, From: m.opts.Self, To: r, Epoch: m.state.Epoch, Last: m.logEnd()})
		}
	})
}

// sendBeginEpoch sends BeginEpoch to the voters that are not fetching, or to all voters.
func (m *Machine) sendBeginEpoch(now time.Time, all bool) {
	m.forEachOtherVoter(func(r Replica) {
		if all || !now.Before(m.nextBeginEpochAt(r)) {
			m.member(r).lastBeginEpoch = now
			m.outbox = append(m.outbox, Request{Kind: BeginEpoch, From: m.opts.Self, To: r, Epoch: m.state.Epoch})
		}
	})
}

// nextBeginEpochAt returns when BeginEpoch is next due for a voter.
func (m *Machine) nextBeginEpochAt(r Replica) time.Time {
	x := m.member(r)
	fetch, begun := x.LastFetch.Add(m.opts.FetchTimeout/2), x.lastBeginEpoch.Add(m.opts.FetchTimeout/4)
	if begun.After(fetch) {
		return begun
	}
	return fetch
}

// fetch sends a Fetch once the whole log is synced, because the leader treats the fetch offset as an
// acknowledgement.
func (m *Machine) fetch(now time.Time, from Replica) {
	isUnsynced := m.synced < m.end && m.disabledRule != ruleSyncedFollower
	if m.fetching || now.Before(m.retryAt) || isUnsynced {
		return
	}
	m.fetching = true
	m.fetchSequence++
	m.outbox = append(m.outbox, Request{
		Kind: Fetch, From: m.opts.Self, To: from, Epoch: m.state.Epoch, Last: m.logEnd(), HighWatermark: m.highWatermark, sequence: m.fetchSequence,
	})
}

// nextFetchAt returns when the next fetch is due, or the zero time while one is in flight.
func (m *Machine) nextFetchAt() time.Time {
	if m.fetching {
		return time.Time{}
	}
	return m.retryAt
}

// LogAction is the log operation that a response requires.
type LogAction uint8

// The log operations.
const (
	NoAction LogAction = iota
	// Append the records of the response, sync them, and then call UpdateHighWatermark.
	Append
	// Truncate the log to the offset of the position.
	Truncate
	// Restore replaces the log with the snapshot at the position. Fetching pauses until Restored or RequestFailed is
	// called.
	Restore
)

// HandleResponse handles the response to a request.
func (m *Machine) HandleResponse(now time.Time, r Request, a Response) (LogAction, Position) {
	current := r.Kind != Fetch || r.sequence == m.fetchSequence && m.fetching
	if r.Kind == Fetch && current {
		m.fetching = false
	}
	// Learn the epoch and leader first, even from a stale response. The rest of the response counts only if it answers a
	// current request and this replica's epoch and leader are unchanged.
	if m.observeLeader(now, a.Epoch, a.Leader) || !current || r.Epoch != m.state.Epoch {
		return NoAction, Position{}
	}
	switch {
	case r.Kind == PreVote && m.role == Prospective, r.Kind == Vote && m.role == Candidate:
		if a.Error == wire.None {
			m.recordVote(now, r.To, a.Granted)
		}
	case r.Kind == Fetch && m.role == Follower:
		return m.handleFetchResponse(now, r, a)
	case r.Kind == Fetch:
		m.retryAt = now.Add(m.opts.RetryBackoff)
	}
	return NoAction, Position{}
}

// RequestFailed reports that a request got no response.
func (m *Machine) RequestFailed(now time.Time, r Request) {
	if r.Kind == Fetch && r.sequence == m.fetchSequence {
		m.fetching, m.retryAt = false, now.Add(m.opts.RetryBackoff)
	}
}

// LeaderGone reports that no process is listening at the leader's address. A follower then starts a pre-vote early,
// which succeeds if the other voters see the same.
func (m *Machine) LeaderGone(now time.Time) {
	if m.role == Follower {
		m.fetched = false
		m.deadline = earlier(m.deadline, now.Add(m.electionBackoff()))
	}
}

// ResetFetchTimeout resets the fetch timeout, for example during a long snapshot download.
func (m *Machine) ResetFetchTimeout(now time.Time) {
	if m.role == Follower {
		m.deadline = now.Add(m.opts.FetchTimeout)
	}
}

// handleFetchResponse maps the leader's fetch response to a log operation.
func (m *Machine) handleFetchResponse(now time.Time, r Request, a Response) (LogAction, Position) {
	switch {
	case a.Error == wire.NotLeaderOrFollower && a.Leader == model.NoNode:
		m.becomeUnattached(now, m.state.Epoch) // The leader has stepped down.
		return NoAction, Position{}
	case a.Error != wire.None:
		m.retryAt = now.Add(m.opts.RetryBackoff)
		return NoAction, Position{}
	}
	do, at := Append, r.Last
	if a.Snapshot != nil {
		do, at = Restore, *a.Snapshot
	} else if a.Diverging != nil {
		do, at = Truncate, m.endOfEpoch(a.Diverging.Epoch)
		if at.Epoch == a.Diverging.Epoch {
			at.Offset = min(at.Offset, a.Diverging.Offset)
		}
	}
	if do != Append && at.Offset < m.highWatermark {
		// A valid leader has every committed record, so ignore this response.
		m.retryAt = now.Add(m.opts.RetryBackoff)
		return NoAction, Position{}
	}
	m.fetched, m.fetching, m.opts.UnanimousUntil = true, do == Restore, time.Time{}
	m.ResetFetchTimeout(now)
	return do, at
}

// observeLeader records an epoch and its leader, and reports whether either was new.
func (m *Machine) observeLeader(now time.Time, epoch model.Epoch, leader model.NodeID) bool {
	if epoch == LastEpoch && m.state.Epoch < LastEpoch {
		return false
	}
	isNewer := epoch > m.state.Epoch
	if leader == m.opts.Self.ID {
		leader = model.NoNode // This replica was the leader of that epoch before it restarted or resigned, and must not follow itself.
	}
	lacksLeader := epoch == m.state.Epoch && m.state.Leader == model.NoNode && epoch != m.endedEpoch
	switch {
	case leader != model.NoNode && (isNewer || lacksLeader):
		m.becomeFollower(now, epoch, leader)
		return true
	case isNewer:
		m.becomeUnattached(now, epoch)
	}
	return isNewer
}
