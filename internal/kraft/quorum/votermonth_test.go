package quorum

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

// voterMonth drives the leader's choice of voters. A node that is down has been so for long enough to be replaced.
type voterMonth struct {
	t      *testing.T
	nodes  []monthNode // By id.
	voters []raft.Voter
	leader model.NodeID
	// onChange, if not nil, is called after each change of the voters.
	onChange func()
}

type monthNode struct {
	rack          string
	down, drained bool
}

func (m *voterMonth) isDown(v raft.Voter) bool { return m.nodes[v.ID].down }

// survives reports whether a majority of the voters is up without some nodes.
func (m *voterMonth) survives(stops func(monthNode) bool) bool {
	up := slices.DeleteFunc(slices.Clone(m.voters), func(v raft.Voter) bool { return m.isDown(v) || stops(m.nodes[v.ID]) })
	return 2*len(up) > len(m.voters)
}

func (m *voterMonth) choice() *voterChoice {
	c := &voterChoice{voters: slices.Clone(m.voters), spreads: true, lagging: slices.IndexFunc(m.voters, m.isDown)}
	if m.nodes[m.leader].down {
		m.leader = m.voters[slices.IndexFunc(m.voters, func(v raft.Voter) bool { return !m.isDown(v) })].ID
	}
	c.leader = slices.IndexFunc(m.voters, func(v raft.Voter) bool { return v.ID == m.leader })
	for _, v := range m.voters {
		c.racks.Add(m.nodes[v.ID].rack, true, m.nodes[v.ID].drained)
	}
	for id, n := range m.nodes {
		if !n.down && !slices.ContainsFunc(m.voters, func(v raft.Voter) bool { return int(v.ID) == id }) {
			c.candidates = append(c.candidates, raft.Voter{Replica: raft.Replica{ID: model.NodeID(id)}})
			c.racks.Add(n.rack, false, n.drained)
		}
	}
	c.size = c.racks.Size()
	return c
}

// settle changes the voters until no change is due.
func (m *voterMonth) settle() {
	never := func(raft.Voter) bool { return false }
	for range 20 {
		c := m.choice()
		to := c.next(m.isDown, never)
		if to == nil && len(c.candidates) == 0 {
			to = c.shrink(never, len(c.voters) == 2)
		}
		if to == nil {
			return
		}
		if m.voters = to; !m.survives(func(monthNode) bool { return false }) {
			m.t.Fatalf("a change has cost the majority: %v of %+v", m.voters, m.nodes)
		}
		if m.onChange != nil {
			m.onChange()
		}
	}
	m.t.Fatalf("the voters keep changing: %v of %+v", m.voters, m.nodes)
}

// check verifies a cluster whose nodes that stay are in three racks or more.
func (m *voterMonth) check() {
	racks := map[string]bool{}
	for _, n := range m.nodes {
		if !n.down && !n.drained {
			racks[n.rack] = true
		}
	}
	if len(racks) < 3 || slices.ContainsFunc(m.voters, m.isDown) {
		return
	}
	q := m.choice().racks
	// The only better candidate may be a drained node, of which the quorum has enough.
	isConstrained := len(q.DrainedCandidates) > 0 && 2*(len(q.DrainedVoters)+1) >= len(q.Voters)
	for rack := range racks {
		if !isConstrained && !m.survives(func(n monthNode) bool { return n.rack == rack }) {
			m.t.Fatalf("rack %s has a majority: %v of %+v", rack, m.voters, m.nodes)
		}
	}
	if !m.survives(func(n monthNode) bool { return n.drained }) && len(q.Candidates) > len(q.DrainedCandidates) {
		m.t.Fatalf("drained nodes have a majority: %v of %+v", m.voters, m.nodes)
	}
}

// Whatever the order in which nodes start, fail, return and are drained, the changes of voters end, and leave no rack with
// a majority.
func TestVotersThroughASimulatedMonth(t *testing.T) {
	for seed := range seeds.Each(t, 500) {
		r := rand.New(rand.NewPCG(seed, 0))
		m, racks := &voterMonth{t: t, voters: []raft.Voter{{}}}, 3+r.IntN(2)
		add := func() { m.nodes = append(m.nodes, monthNode{rack: fmt.Sprint(r.IntN(racks))}) }
		for range []int{3, 4, 5, 6, 9, 40}[seed%6] {
			add()
			m.settle()
		}
		for range 60 {
			n := &m.nodes[r.IntN(len(m.nodes))]
			switch rack := n.rack; r.IntN(12) {
			case 0:
				add()
			case 1, 2:
				n.drained = !n.drained
			case 3, 4, 5:
				if n.down = true; !m.survives(func(monthNode) bool { return false }) {
					n.down = false
				}
			case 6:
				for i := 0; i < len(m.nodes) && m.survives(func(n monthNode) bool { return n.rack == rack }); i++ {
					m.nodes[i].down = m.nodes[i].down || m.nodes[i].rack == rack
				}
			default:
				n.down = false
			}
			m.settle()
			m.check()
		}
	}
}

// An operator stops a rack as soon as "cluster health --without" allows it, so no later step may depend on that rack again.
func TestReplacingDeadVotersKeepsRacksDispensable(t *testing.T) {
	for _, candidates := range []string{"abcabc", "bcabca", "cabcab"} {
		for dead := range 5 * 5 {
			m, isDispensable := &voterMonth{t: t}, map[string]bool{}
			for id, rack := range "aabbc" + candidates {
				m.nodes = append(m.nodes, monthNode{rack: string(rack), down: id == dead/5 || id == dead%5})
			}
			for id := range model.NodeID(5) {
				m.voters = append(m.voters, raft.Voter{Replica: raft.Replica{ID: id}})
			}
			m.onChange = func() {
				for _, rack := range []string{"a", "b", "c"} {
					survives := m.survives(func(n monthNode) bool { return n.rack == rack })
					if isDispensable[rack] && !survives {
						t.Fatalf("the quorum depends on rack %s again: %v of %+v", rack, m.voters, m.nodes)
					}
					isDispensable[rack] = survives
				}
			}
			m.onChange()
			m.settle()
			if m.check(); len(m.voters) != 5 || slices.ContainsFunc(m.voters, m.isDown) {
				t.Fatalf("the dead voters were not replaced: %v of %+v", m.voters, m.nodes)
			}
		}
	}
}
