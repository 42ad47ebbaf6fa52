package raft

import "time"

// isRestored reports whether the restrictions for a voter restored from a backup apply. Such a voter has forgotten
// votes that it cast and records that it acknowledged, so a majority that includes it proves nothing. It takes part
// in an election only if it has heard from every other voter. The restriction ends when it finds a leader, or at
// Options.UnanimousUntil, so that a cluster that has lost a voter becomes available again.
func (m *Machine) isRestored(now time.Time) bool { return now.Before(m.opts.UnanimousUntil) }

// mayGrantAfterRestore reports whether a restored voter may consider a request for its vote. When there is no
// leader, every voter sends pre-vote requests, which reveal its epoch and log end. The candidate's log must be at
// least as new as every other voter's. For a real vote, the candidate's epoch must also be higher than theirs, so
// that none of them has voted in it.
func (m *Machine) mayGrantAfterRestore(now time.Time, r Request) bool {
	if !m.isRestored(now) {
		return true
	}
	if r.Kind == PreVote {
		if m.preVoteRequests == nil {
			m.preVoteRequests = map[Replica]Request{}
		}
		m.preVoteRequests[r.From] = r
	}
	safe := true
	m.forEachOtherVoter(func(voter Replica) {
		seen, ok := m.preVoteRequests[voter]
		safe = safe && ok && !r.Last.before(seen.Last) && (r.Kind == PreVote || r.Epoch > seen.Epoch)
	})
	return safe
}
