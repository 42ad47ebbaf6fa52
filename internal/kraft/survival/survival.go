// Package survival computes what would become unavailable if nodes stopped now: the metadata quorum, partitions and
// coordinators. It looks only at the current ISRs and voters, and does not know where they come from.
package survival

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// Loss is what would be unavailable while some nodes are stopped.
type Loss struct {
	// Nodes are the nodes that stop. Rack is set if they are a whole rack.
	Nodes []model.NodeID `json:"nodes"`
	Rack  string         `json:"rack,omitempty"`
	// Quorum means that no majority of the voters would be left.
	Quorum bool `json:"quorum,omitempty"`
	// Offline counts the partitions that would have no leader, and ReadOnly those that would have one but could not
	// acknowledge writes with acks=all.
	Offline  int `json:"offline,omitempty"`
	ReadOnly int `json:"readOnly,omitempty"`
	// Topics names the first few topics of those partitions, other than the coordinators' topics.
	Topics     []string `json:"topics,omitempty"`
	MoreTopics bool     `json:"moreTopics,omitempty"`
	// Coordinators lists the kinds of coordinators whose state is in those partitions: group, transaction or share.
	Coordinators []string `json:"coordinators,omitempty"`
}

// IsHarmless reports whether everything would stay available.
func (l *Loss) IsHarmless() bool { return !l.Quorum && l.Offline+l.ReadOnly == 0 }

const maxTopics = 3

// add counts a partition that has a replica on one of the stopping nodes.
func (l *Loss) add(p *planner.Partition, minISR int, isDown func(model.NodeID) bool) {
	left, shrinks := 0, false
	for _, id := range p.ISR {
		switch {
		case slices.Contains(l.Nodes, id):
			shrinks = true
		case !isDown(id):
			left++
		}
	}
	// Without a controller, no leader is elected and no ISR shrinks, so acks=all waits for the stopped replica.
	leaderIsIrreplaceable := l.Quorum && slices.Contains(l.Nodes, p.Leader)
	switch {
	case left == 0 || p.Leader == model.NoNode || leaderIsIrreplaceable:
		l.Offline++
	case left < min(minISR, len(p.Current())) || l.Quorum && shrinks:
		l.ReadOnly++
	default:
		return
	}
	switch kind := coordinatorOf(p.Topic); {
	case slices.Contains(l.Coordinators, kind), slices.Contains(l.Topics, p.Topic):
	case kind != "":
		l.Coordinators = append(l.Coordinators, kind)
	case len(l.Topics) < maxTopics:
		l.Topics = append(l.Topics, p.Topic)
	default:
		l.MoreTopics = true
	}
}

func coordinatorOf(topic string) string {
	switch topic {
	case "__consumer_offsets":
		return "group"
	case "__transaction_state":
		return "transaction"
	case "__share_group_state":
		return "share"
	}
	return ""
}

// Analysis evaluates several possible losses of nodes in one pass over the partitions. The caller adds the partitions
// one at a time, so that it need not convert 100,000 of them first.
type Analysis struct {
	nodes  map[model.NodeID]*planner.Node
	losses []*Loss
	// lossesOf lists, for each node, the losses that include it. It has no entry for a node that is down already.
	lossesOf map[model.NodeID][]*Loss
	racks    int
	touched  []*Loss // Reused by Add.
}

// New prepares to analyze the loss of each node that is up, and of each rack. Racks count only if there are several, and
// every broker has one.
func New(nodes []planner.Node) *Analysis {
	a := newAnalysis(nodes)
	racks, isComplete := map[string][]model.NodeID{}, true
	for _, n := range nodes {
		if !n.Down {
			a.try(&Loss{Nodes: []model.NodeID{n.ID}})
		}
		if n.Rack != "" {
			racks[n.Rack] = append(racks[n.Rack], n.ID)
		} else if !n.ControllerOnly {
			isComplete = false
		}
	}
	if isComplete && len(racks) > 1 {
		a.racks = len(racks)
		for _, rack := range slices.Sorted(maps.Keys(racks)) {
			a.try(&Loss{Nodes: racks[rack], Rack: rack})
		}
	}
	return a
}

// Without prepares to analyze the loss of the given nodes together. The Loss is complete once all partitions are added.
func Without(nodes []planner.Node, stopping []model.NodeID) (*Analysis, *Loss) {
	a, l := newAnalysis(nodes), &Loss{Nodes: slices.Compact(slices.Sorted(slices.Values(stopping)))}
	a.try(l)
	return a, l
}

func newAnalysis(nodes []planner.Node) *Analysis {
	a := &Analysis{nodes: map[model.NodeID]*planner.Node{}, lossesOf: map[model.NodeID][]*Loss{}}
	for i := range nodes {
		a.nodes[nodes[i].ID] = &nodes[i]
	}
	return a
}

func (a *Analysis) isDown(id model.NodeID) bool { return a.nodes[id] == nil || a.nodes[id].Down }

func (a *Analysis) try(l *Loss) {
	voters, left := 0, 0
	for id, n := range a.nodes {
		stops := slices.Contains(l.Nodes, id)
		if stops && !n.Down {
			a.lossesOf[id] = append(a.lossesOf[id], l)
		}
		if n.Voter {
			if voters++; !stops && !n.Down {
				left++
			}
		}
	}
	l.Quorum = voters > 0 && 2*left <= voters
	a.losses = append(a.losses, l)
}

// Add takes a partition into account. minISR is its topic's min.insync.replicas. A partition that is unavailable already
// counts against the nodes that have its replicas, because it needs them to recover.
func (a *Analysis) Add(p *planner.Partition, minISR int) {
	a.touched = a.touched[:0]
	for _, replicas := range [][]model.NodeID{p.Current(), p.ISR} {
		for _, id := range replicas {
			for _, l := range a.lossesOf[id] {
				if !slices.Contains(a.touched, l) {
					a.touched = append(a.touched, l)
					l.add(p, minISR, a.isDown)
				}
			}
		}
	}
}

// Report returns the result of an Analysis from [New].
func (a *Analysis) Report() *Report {
	r := &Report{Racks: a.racks, CriticalNodes: []Loss{}, CriticalRacks: []Loss{}}
	for _, l := range a.losses {
		switch {
		case l.IsHarmless():
		case l.Rack == "":
			r.CriticalNodes = append(r.CriticalNodes, *l)
		default:
			r.CriticalRacks = append(r.CriticalRacks, *l)
		}
	}
	for _, n := range a.nodes {
		r.UnplacedVoters = r.UnplacedVoters || a.racks > 0 && n.Voter && n.Rack == ""
	}
	return r
}
