package quorum

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/wire"
)

// Voters may all come back with other addresses, as after a power cut: then nobody is left who knows where they are, but DNS, which does
// not say which is which. So a voter that does not answer where it was is asked for its vote where any node may be. What is asked of one
// voter no other answers in its place.

// maxPlaces is how many of those are tried at once: as many as there are voters.
const maxPlaces = 5

// stray is a voter that does not answer where the log says it is.
type stray struct {
	tried int
	met   address // Where it answered since, if it did.
}

// places are where a request is sent.
func (q *Quorum) places(r raft.Request) []string {
	if r.To == raft.Nobody() {
		return []string{q.anybody()}
	}
	all := []string{q.addressOf(r.To).String()}
	s := q.strays[r.To.ID]
	if s == nil || s.met.host != "" || !isForVoter(r) || q.opts.Seeds == nil {
		return all
	}
	seeds := q.opts.Seeds()
	for range min(len(seeds), maxPlaces) {
		s.tried++
		if at := seeds[s.tried%len(seeds)]; !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}

// isForVoter reports whether only the voter that it names answers a request.
func isForVoter(r raft.Request) bool {
	return r.Kind == raft.PreVote || r.Kind == raft.Vote || r.Kind == raft.BeginEpoch
}

// sought notes whether a voter was where it was asked.
func (q *Quorum) sought(r raft.Request, at string, a answer, err error) {
	if !isForVoter(r) {
		return
	}
	id, known, s := r.To.ID, q.addressOf(r.To).String(), q.strays[r.To.ID]
	switch {
	case err == nil && a.Error == wire.None && at != known:
		q.strays[id] = &stray{met: placeOf(id, at)}
	case err == nil && a.Error == wire.None && s != nil && s.met.host == "":
		delete(q.strays, id) // It is back.
	case at == known && (err != nil || a.Error == wire.InvalidVoterKey) && (s == nil || s.met.host != ""):
		q.strays[id] = &stray{}
	}
}
