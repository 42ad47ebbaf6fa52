package raft

import "time"

// A voter that was restored from a backup has forgotten votes that it cast and records that it acknowledged, so a
// majority that includes it proves nothing. Until it has found a leader, or until Options.UnanimousUntil, it takes part
// in an election only if every other voter is heard too. The deadline keeps a cluster available that has lost a voter.

func (m *Machine) isRestored(now time.Time) bool { return now.Before(m.opts.UnanimousUntil) }

// mayGrantAfterRestore reports whether a restored voter may consider a request for its vote. Without a leader every
// voter asks for pre-votes, which shows its epoch and log. The candidate needs the newest log, and an epoch in which
// none has voted.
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
