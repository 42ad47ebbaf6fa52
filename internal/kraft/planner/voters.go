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
type Quorum struct {
	Voters, Candidates []string
	// DrainedVoters and DrainedCandidates are indexes into those lists. Drained nodes are about to be stopped.
	DrainedVoters, DrainedCandidates []int
}

// Add adds a voter or a candidate.
func (q *Quorum) Add(rack string, isVoter, isDrained bool) {
	racks, drained := &q.Candidates, &q.DrainedCandidates
	if isVoter {
		racks, drained = &q.Voters, &q.DrainedVoters
	}
	if isDrained {
		*drained = append(*drained, len(*racks))
	}
	*racks = append(*racks, rack)
}

func (q Quorum) anyCandidateStays() bool { return len(q.DrainedCandidates) < len(q.Candidates) }

// suits reports whether a candidate can become a voter without giving the drained nodes a majority.
func (q Quorum) suits(candidate int) bool {
	return !slices.Contains(q.DrainedCandidates, candidate) || 2*(len(q.DrainedVoters)+1) < len(q.Voters)
}

// needsDrained reports whether the quorum would lose its majority if the drained nodes stopped.
func (q Quorum) needsDrained() bool { return 2*len(q.DrainedVoters) >= len(q.Voters) }

// IsImprovable reports whether a change of voters would make the quorum independent of a rack or of the drained nodes.
func (q Quorum) IsImprovable() bool {
	return q.CrowdedRack() != "" || len(q.Voters) >= minVoters && q.needsDrained() && q.anyCandidateStays()
}

func countRacks(racks []string) map[string]int {
	counts := map[string]int{}
	for _, r := range racks {
		counts[r]++
	}
	return counts
}

// Size returns the maximum number of voters for the quorum. That is five, unless every choice of five gives one rack a
// majority while a choice of three does not. For example, nodes in the racks a, a, a, b and c get three voters.
func (q Quorum) Size() int {
	racks, placeable := countRacks(slices.Concat(q.Voters, q.Candidates)), 0
	for _, nodes := range racks {
		placeable += min(nodes, MaxVoters/2)
	}
	fiveWouldCrowdARack := placeable < MaxVoters && len(q.Voters)+len(q.Candidates) >= MaxVoters
	if racks[""] == 0 && len(racks) >= minVoters && fiveWouldCrowdARack {
		return minVoters
	}
	return MaxVoters
}

// BestCandidate returns the index of the first candidate in a rack with the fewest voters, preferably one that is not
// drained. There must be a candidate.
func (q Quorum) BestCandidate() int {
	votes, best := countRacks(q.Voters), 0
	cost := func(i int) int {
		cost := 2 * votes[q.Candidates[i]]
		if slices.Contains(q.DrainedCandidates, i) {
			cost++
		}
		if !q.suits(i) {
			cost += 2 * len(q.Voters)
		}
		return cost
	}
	for i := range q.Candidates {
		if cost(i) < cost(best) {
			best = i
		}
	}
	return best
}

// SpareVoter returns the index of the first voter in a rack with the most voters, other than the one at index keep.
// If the quorum depends on drained nodes, it returns one of those.
func (q Quorum) SpareVoter(keep int) int {
	votes, best, onlyDrained := countRacks(q.Voters), -1, q.needsDrained() && len(q.DrainedVoters) > 1
	for i, rack := range q.Voters {
		if onlyDrained && !slices.Contains(q.DrainedVoters, i) {
			continue
		}
		if i != keep && (best < 0 || votes[rack] > votes[q.Voters[best]]) {
			best = i
		}
	}
	return best
}

// CrowdedRack returns the rack that holds a majority of the voters, if that can be improved: by replacing one of its
// voters with a candidate, or by shrinking from five voters to three. Otherwise it returns "".
func (q Quorum) CrowdedRack() string {
	votes := countRacks(q.Voters)
	if votes[""] > 0 || len(q.Voters) < minVoters {
		return ""
	}
	for _, rack := range slices.Sorted(maps.Keys(votes)) {
		improves := false
		for i, other := range q.Candidates {
			improves = improves || other != "" && votes[other]+1 < votes[rack] && q.suits(i)
		}
		if 2*votes[rack] > len(q.Voters) && (improves || len(q.Voters) > q.Size()) {
			return rack
		}
	}
	return ""
}

// checkVoters adds a finding if one rack has a majority of the voters and that could be avoided. The planner makes no
// move for it, because the quorum's leader changes the voters.
func (l *layout) checkVoters() {
	var q Quorum
	for _, n := range l.cluster.Nodes {
		if n.Voter || n.MayVote && !n.Down {
			q.Add(n.Rack, n.Voter, n.Drained)
		}
	}
	if rack := q.CrowdedRack(); rack != "" {
		l.note(VoterRacks, Subject{Node: model.NoNode, Rack: rack}, "", nil)
	}
}
