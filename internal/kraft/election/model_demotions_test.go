package election

import "github.com/barnabas-log/barnabas/model"

// The model has no clock, so any node may be demoted at any moment, and an isolated one fenced or replaced at once.

func (s *state) demotedNodes() (nodes []model.NodeID) {
	for i := range s.nodes {
		if s.nodes[i].demoted && s.nodes[i].roles&isSpare == 0 {
			nodes = append(nodes, model.NodeID(i))
		}
	}
	return nodes
}

func (t *step) updateForDemotion(e Event) {
	// Reports that arrived earlier may change the ISR too.
	couldCommit := t.canCommit(t.setup) && t.count(func(n *node) bool { return n.report.valid || n.stopping }) == 0
	inSync := len(t.having(inISR, false))
	t.update(e)
	t.require(!couldCommit || !t.keepsDemotedOut || len(t.having(inISR, false)) >= min(inSync, 2), slowIsAvailable)
	t.require(!couldCommit || t.canCommit(t.setup), slowIsAvailable)
}

// checkSettledDemotions judges the demoted replicas of a settled state, and returns how many are kept out of the ISR.
func (t *step) checkSettledDemotions() (keptOut int) {
	if leader := t.leader(false); t.canCommit(t.setup) && t.nodes[leader].demoted {
		t.require(t.count(func(n *node) bool { return n.roles&inISR != 0 && !n.demoted }) == 0, demotedYields)
	}
	if !t.keepsDemotedOut {
		return 0
	}
	t.require(t.canCommit(t.setup), slowIsAvailable)
	return t.count(func(n *node) bool { return n.demoted && !n.keepsUp && n.roles&isSpare == 0 })
}

// outageDuringDemotion starts with a record that was committed without a demoted replica, which has lost power since. It
// shows that such a replica cannot confirm another log.
func outageDuringDemotion() setup {
	return setup{replicas: 3, minISR: 2, fsync: true, bound: bound{records: 1, outages: 1, faults: 1}, prelude: []event{
		{kind: demote, node: 2},
		{kind: produce},
		{kind: syncLeader},
		{kind: fetch, node: 1},
		{kind: fetch, node: 1},
		{kind: powerFailure, node: 2},
		{kind: powerFailure, node: 1},
	}}
}
