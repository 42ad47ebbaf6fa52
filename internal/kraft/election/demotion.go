package election

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// removeDemoted takes the demoted replicas out of the ISR, if they would delay commits and the partition can do without
// them. A demoted leader stays until it has handed over.
func (u *update) removeDemoted() {
	keepsUp := func(n model.NodeID) bool { return u.event.Node(n).KeepsUp }
	if u.KeepsDemotedOut = !slices.ContainsFunc(u.Demoted, keepsUp) && u.canSpareDemoted(); u.KeepsDemotedOut {
		u.ISR = filter(u.ISR, func(n model.NodeID) bool { return !slices.Contains(u.Demoted, n) || u.isHandingOver(n) })
	}
}

// canSpareDemoted reports whether all other replicas are in sync and will stay so, and are enough to commit records.
// One is never enough: if it failed, the demoted replica would have no leader to catch up with.
func (u *update) canSpareDemoted() bool {
	if len(u.Demoted) == 0 || !u.wasWritable() {
		return false
	}
	copying := without(u.Adding, slices.Concat(u.ISR, u.Demoted))
	if len(u.Adding)+len(u.Removing) > 0 && len(copying) == 0 && len(without(u.Demoted, u.Removing)) > 0 {
		return false // The move may need a demoted replica in order to end.
	}
	others := without(u.Replicas, slices.Concat(u.Demoted, copying))
	reliable := filter(others, func(n model.NodeID) bool {
		node := u.event.Node(n)
		return slices.Contains(u.ISR, n) && node.Live && !node.Leaving && !u.refusesToLead(n)
	})
	if !u.off.allows(ruleSlowIsBetterThanUnavailable) {
		return len(reliable) > 0
	}
	return len(reliable) == len(others) && len(reliable) >= max(u.requiredISR(u.MinISR), 2)
}

// isHandingOver reports whether a replica is the leader, and no planned change may replace it yet.
func (u *update) isHandingOver(n model.NodeID) bool { return u.postpones && n == u.before.Leader }

// avoidingDemoted narrows a choice of leaders to those that are not demoted, if there are any.
func (u *update) avoidingDemoted(electable func(model.NodeID) bool) func(model.NodeID) bool {
	if len(u.Demoted) == 0 || !slices.ContainsFunc(without(u.Replicas, u.Demoted), electable) {
		return electable
	}
	return func(n model.NodeID) bool {
		return electable(n) && (!slices.Contains(u.Demoted, n) || u.isHandingOver(n))
	}
}
