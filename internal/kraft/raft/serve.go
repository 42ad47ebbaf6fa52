package raft

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Serve handles a request from another replica.
func (m *Machine) Serve(now time.Time, r Request) Response {
	switch r.Kind {
	case Fetch, FetchSnapshot:
		return m.serveFetch(now, r)
	}
	if r.Epoch < m.state.Epoch {
		return m.response(wire.FencedLeaderEpoch)
	}
	if !m.acceptsEpoch(r.Epoch) {
		return m.response(wire.InvalidRequest)
	}
	if r.Epoch > m.state.Epoch {
		m.becomeUnattached(now, r.Epoch)
	}
	if r.To != m.opts.Self && m.disabledRule != ruleDirectory {
		return m.response(wire.InvalidVoterKey)
	}
	switch r.Kind {
	case BeginEpoch:
		m.observeLeader(now, r.Epoch, r.From.ID)
	case EndEpoch:
		if m.role != Leader && m.state.Leader == r.From.ID {
			m.endedEpoch = r.Epoch
			m.becomeUnattached(now, r.Epoch)
		}
		if m.role == Unattached { // The replica may already be Unattached, because a fetch response can announce the resignation first.
			// The preferred successor campaigns immediately, and the others back off.
			m.deadline = earlier(m.deadline, now.Add(time.Duration(slices.Index(r.Successors, m.opts.Self))*m.opts.ElectionTimeout/2))
		}
	case PreVote, Vote:
		if r.Kind == Vote && m.role == Candidate {
			// Another candidate in the same epoch may split the vote, so start the next election sooner.
			m.deadline = earlier(m.deadline, now.Add(m.electionBackoff()))
		}
		granted := m.mayGrantAfterRestore(now, r) && m.shouldGrantVote(r)
		if granted && r.Kind == Vote && m.state.Voted != r.From {
			m.becomeUnattached(now, r.Epoch)
			// The caller persists this vote before it sends the response.
			m.state.Voted = r.From
		}
		a := m.response(wire.None)
		a.Granted = granted
		return a
	}
	return m.response(wire.None)
}

func (m *Machine) response(code wire.ErrorCode) Response {
	return Response{Error: code, Epoch: m.state.Epoch, Leader: m.state.Leader}
}

// shouldGrantVote decides whether to grant a vote in this epoch. A follower with a live leader rejects pre-votes, so
// that a partitioned replica cannot disrupt the quorum.
func (m *Machine) shouldGrantVote(r Request) bool {
	if r.Last.before(m.logEnd()) && m.disabledRule != ruleUpToDate {
		return false
	}
	switch {
	case r.Kind == PreVote:
		return m.role != Leader && !(m.role == Follower && m.fetched)
	case m.disabledRule == ruleOneVote:
		return true
	case m.state.Voted != NoReplica():
		return m.state.Voted == r.From
	}
	return m.state.Leader == model.NoNode
}

// serveFetch handles a fetch. If the response has no error, Diverging or Snapshot, the caller sends the synced
// records from the fetch offset on.
func (m *Machine) serveFetch(now time.Time, r Request) Response {
	switch {
	case r.Epoch < m.state.Epoch:
		return m.response(wire.FencedLeaderEpoch)
	case r.Epoch > m.state.Epoch:
		return m.response(wire.UnknownLeaderEpoch)
	case m.role != Leader:
		return m.response(wire.NotLeaderOrFollower)
	}
	x := &Member{}
	if len(m.members) >= maxObservers && m.members[r.From] == nil {
		m.expireObservers(now)
	}
	if m.IsVoter(r.From) || m.members[r.From] != nil || len(m.members) < maxObservers {
		x = m.member(r.From)
	}
	x.LastFetch = now
	a := m.response(wire.None)
	if r.Kind == FetchSnapshot {
		return a
	}
	from := r.Last
	end := m.endOfEpoch(from.Epoch)
	needsSnapshot := from.Offset < m.snapshot.Offset || from.Epoch < m.snapshot.Epoch ||
		from.Offset == m.snapshot.Offset && from.Epoch != m.snapshot.Epoch
	diverges := end.Epoch != from.Epoch || end.Offset < from.Offset
	switch {
	case from == Position{} && m.snapshot.Offset == 0:
	case needsSnapshot:
		at := m.snapshot
		a.Snapshot = &at
		return a
	case diverges && m.disabledRule != ruleDiverging:
		a.Diverging = &end
		return a
	}
	// Only now is the follower's log known to be a prefix of the leader's. Counting the offset of a diverged log could
	// commit records that the follower does not have.
	x.End = from.Offset
	if x.End >= m.synced {
		x.LastCaughtUp = now
	}
	m.advanceHighWatermark(now)
	a.HighWatermark = m.highWatermark
	return a
}

// expireObservers evicts expired observers.
func (m *Machine) expireObservers(now time.Time) {
	for r, x := range m.members {
		if !m.IsVoter(r) && now.Sub(x.LastFetch) > ObserverSessionTimeout {
			delete(m.members, r)
		}
	}
}

// ReadableEnd returns the offset up to which the leader may send its log, which excludes unsynced records. A sole voter
// that adds voters therefore has the new voter set on disk before they see it.
func (m *Machine) ReadableEnd() model.Offset {
	if m.disabledRule == ruleReadable {
		return m.end
	}
	return m.synced
}
