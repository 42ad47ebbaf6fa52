package raft

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Serve handles a request from another replica.
func (m *Machine) Serve(now time.Time, r Request) Answer {
	switch r.Kind {
	case Fetch, FetchSnapshot:
		return m.serveFetch(now, r)
	}
	if r.Epoch < m.hard.Epoch {
		return m.answer(wire.FencedLeaderEpoch)
	}
	if !m.acceptsEpoch(r.Epoch) {
		return m.answer(wire.InvalidRequest)
	}
	if r.Epoch > m.hard.Epoch {
		m.unattach(now, r.Epoch)
	}
	if r.To != m.opts.Self && m.without != ruleDirectory {
		return m.answer(wire.InvalidVoterKey)
	}
	switch r.Kind {
	case BeginEpoch:
		m.hear(now, r.Epoch, r.From.ID)
	case EndEpoch:
		if m.role == Follower && m.hard.Leader == r.From.ID {
			m.unattach(now, r.Epoch)
		}
		if m.role == Unattached { // A fetch response may already have announced the resignation.
			// The preferred successor campaigns immediately, and the others back off.
			m.until = earlier(m.until, now.Add(time.Duration(slices.Index(r.Successors, m.opts.Self))*m.opts.ElectionTimeout/2))
		}
	case PreVote, Vote:
		if r.Kind == Vote && m.role == Candidate { // A rival in the same epoch may split the vote.
			m.until = earlier(m.until, now.Add(m.turn()))
		}
		granted := m.restoredGrants(now, r) && m.grants(r)
		if granted && r.Kind == Vote && m.hard.Voted != r.From {
			m.unattach(now, r.Epoch)
			m.hard.Voted = r.From
		}
		a := m.answer(wire.None)
		a.Granted = granted
		return a
	}
	return m.answer(wire.None)
}

func (m *Machine) answer(code wire.ErrorCode) Answer {
	return Answer{Error: code, Epoch: m.hard.Epoch, Leader: m.hard.Leader}
}

// grants decides whether to grant a vote in this epoch. A follower with a live leader rejects pre-votes, so that a
// partitioned replica cannot disrupt the quorum.
func (m *Machine) grants(r Request) bool {
	if r.Last.before(m.last()) && m.without != ruleUpToDate {
		return false
	}
	switch {
	case r.Kind == PreVote:
		return m.role != Leader && !(m.role == Follower && m.fetched)
	case m.without == ruleOneVote:
		return true
	case m.hard.Voted != Nobody():
		return m.hard.Voted == r.From
	}
	return m.hard.Leader == model.NoNode
}

// serveFetch handles a fetch. If the response has no error, Diverging or Snapshot, the caller sends the synced
// records from the fetch offset on.
func (m *Machine) serveFetch(now time.Time, r Request) Answer {
	switch {
	case r.Epoch < m.hard.Epoch:
		return m.answer(wire.FencedLeaderEpoch)
	case r.Epoch > m.hard.Epoch:
		return m.answer(wire.UnknownLeaderEpoch)
	case m.role != Leader:
		return m.answer(wire.NotLeaderOrFollower)
	}
	x := &Member{}
	if len(m.members) >= maxObservers && m.members[r.From] == nil {
		m.forget(now)
	}
	if m.IsVoter(r.From) || m.members[r.From] != nil || len(m.members) < maxObservers {
		x = m.member(r.From)
	}
	x.LastFetch = now
	a := m.answer(wire.None)
	if r.Kind == FetchSnapshot {
		return a
	}
	from := r.Last
	switch end := m.endOf(from.Epoch); {
	case from == Position{} && m.snapshot.Offset == 0:
	case from.Offset < m.snapshot.Offset || from.Epoch < m.snapshot.Epoch || from.Offset == m.snapshot.Offset && from.Epoch != m.snapshot.Epoch:
		at := m.snapshot
		a.Snapshot = &at
		return a
	case (end.Epoch != from.Epoch || end.Offset < from.Offset) && m.without != ruleDiverging:
		a.Diverging = &end
		return a
	}
	x.End = from.Offset
	if x.End >= m.synced {
		x.LastCaughtUp = now
	}
	m.advance(now)
	a.Committed = m.committed
	return a
}

// forget evicts expired observers.
func (m *Machine) forget(now time.Time) {
	for r, x := range m.members {
		if !m.IsVoter(r) && now.Sub(x.LastFetch) > ObserverSession {
			delete(m.members, r)
		}
	}
}

// Readable returns the offset up to which the leader may send its log, which excludes unsynced records. A sole
// voter that adds voters thus persists the change before they see it.
func (m *Machine) Readable() model.Offset {
	if m.without == ruleReadable {
		return m.end
	}
	return m.synced
}
