package quorum

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/wire"
)

// All voters may restart with new addresses, for example after a power outage. Only DNS then knows the addresses,
// and it does not say which voter has which. Vote requests for an unreachable voter are therefore also sent to the
// seeds. This is safe because only the addressed voter accepts them.

// maxSeedAttempts is how many seeds are tried at once. It equals the maximum number of voters.
const maxSeedAttempts = 5

// unreachableVoter is a voter that does not respond at the address in the log.
type unreachableVoter struct {
	tried   int
	foundAt address // The address at which it has since responded, if any.
}

// destinations returns the addresses to send a request to.
func (q *Quorum) destinations(r raft.Request) []string {
	if r.To == raft.NoReplica() {
		return []string{q.nextPeerAddress()}
	}
	all := []string{q.addressOf(r.To).String()}
	s := q.unreachable[r.To.ID]
	if s == nil || s.foundAt.host != "" || !isForVoter(r) || q.opts.Seeds == nil {
		return all
	}
	seeds := q.opts.Seeds()
	for range min(len(seeds), maxSeedAttempts) {
		s.tried++
		if at := seeds[s.tried%len(seeds)]; !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}

// isForVoter reports whether only the addressed voter accepts a request.
func isForVoter(r raft.Request) bool {
	return r.Kind == raft.PreVote || r.Kind == raft.Vote || r.Kind == raft.BeginEpoch
}

// recordReachability records whether a voter responded at the address that was tried.
func (q *Quorum) recordReachability(r raft.Request, at string, a peerResponse, err error) {
	if !isForVoter(r) {
		return
	}
	id, known, s := r.To.ID, q.addressOf(r.To).String(), q.unreachable[r.To.ID]
	wasAccepted := err == nil && a.Error == wire.None
	missedVoter := err != nil || a.Error == wire.InvalidVoterKey
	isBeingSearched := s != nil && s.foundAt.host == ""
	switch {
	case wasAccepted && at != known:
		q.unreachable[id] = &unreachableVoter{foundAt: parseAddress(id, at)}
	case wasAccepted && isBeingSearched:
		delete(q.unreachable, id) // The voter is reachable again.
	case at == known && missedVoter && !isBeingSearched:
		q.unreachable[id] = &unreachableVoter{}
	}
}
