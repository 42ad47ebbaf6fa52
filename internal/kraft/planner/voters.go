package planner

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// The sizes of a metadata quorum that tolerates failures. More than five voters would add latency for little safety.
const (
	minVoters = 3
	MaxVoters = 5
)

// Quorum lists the racks of the metadata quorum's voters, and of the nodes that are ready to become voters. An unknown
// rack is "".
type Quorum struct{ Voters, Candidates []string }

func countRacks(racks []string) map[string]int {
	counts := map[string]int{}
	for _, r := range racks {
		counts[r]++
	}
	return counts
}

// Size returns the most voters that the quorum should have: five, unless only three can be chosen so that no rack has a
// majority, as with racks a a a b c.
func (q Quorum) Size() int {
	racks, placeable := countRacks(slices.Concat(q.Voters, q.Candidates)), 0
	for _, nodes := range racks {
		placeable += min(nodes, MaxVoters/2)
	}
	if racks[""] == 0 && len(racks) >= minVoters && placeable < MaxVoters && len(q.Voters)+len(q.Candidates) >= MaxVoters {
		return minVoters
	}
	return MaxVoters
}

// BestCandidate returns the index of the first candidate in a rack with the fewest voters. There must be a candidate.
func (q Quorum) BestCandidate() int {
	votes, best := countRacks(q.Voters), 0
	for i, rack := range q.Candidates {
		if votes[rack] < votes[q.Candidates[best]] {
			best = i
		}
	}
	return best
}

// SpareVoter returns the index of the first voter in a rack with the most voters, other than the one at index keep.
func (q Quorum) SpareVoter(keep int) int {
	votes, best := countRacks(q.Voters), -1
	for i, rack := range q.Voters {
		if i != keep && (best < 0 || votes[rack] > votes[q.Voters[best]]) {
			best = i
		}
	}
	return best
}

// CrowdedRack returns the rack whose loss would cost the quorum its majority, if a candidate can improve on that by
// replacing one of its voters, or if three voters would do better than five. Otherwise it returns "".
func (q Quorum) CrowdedRack() string {
	votes := countRacks(q.Voters)
	if votes[""] > 0 || len(q.Voters) < minVoters {
		return ""
	}
	for _, rack := range slices.Sorted(maps.Keys(votes)) {
		improves := func(other string) bool { return other != "" && votes[other]+1 < votes[rack] }
		if 2*votes[rack] > len(q.Voters) && (slices.ContainsFunc(q.Candidates, improves) || len(q.Voters) > q.Size()) {
			return rack
		}
	}
	return ""
}

// checkVoters reports a rack that has a majority of voters needlessly. The quorum's leader moves the votes.
func (l *layout) checkVoters() {
	var q Quorum
	for _, n := range l.cluster.Nodes {
		switch {
		case n.Voter:
			q.Voters = append(q.Voters, n.Rack)
		case n.MayVote && !n.Down:
			q.Candidates = append(q.Candidates, n.Rack)
		}
	}
	if rack := q.CrowdedRack(); rack != "" {
		l.note(VoterRacks, Subject{Node: model.NoNode, Rack: rack}, "", nil)
	}
}
