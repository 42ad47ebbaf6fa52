package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/model"
)

// maxListed is how many names a warning lists before it only counts the rest.
const maxListed = 8

// abbreviate joins names with commas, and counts those beyond maxListed.
func abbreviate(names []string) string {
	if len(names) <= maxListed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
}

// describePartitions returns, for example, "3 partitions of topics audit, letters".
func describePartitions(partitions []model.Partition) string {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	noun := "topic"
	if len(topics) > 1 {
		noun = "topics"
	}
	return fmt.Sprintf("%s of %s %s", count(len(partitions), "partition"), noun, abbreviate(topics))
}

// shrinkingMoves returns the moves that leave a partition with fewer replicas.
func shrinkingMoves(plan []balance.Move) []balance.Move {
	return slices.DeleteFunc(slices.Clone(plan), func(m balance.Move) bool { return len(m.Replicas) >= len(m.From) })
}

// replicationEffects describes how a plan lowers replication factors, with one line per pair of old and new factor.
func replicationEffects(plan []balance.Move) (effects []string) {
	type change struct{ from, to int }
	affected := map[change][]model.Partition{}
	for _, m := range shrinkingMoves(plan) {
		c := change{len(m.From), len(m.Replicas)}
		affected[c] = append(affected[c], m.Partition.Partition)
	}
	for _, c := range slices.SortedFunc(maps.Keys(affected), func(a, b change) int { return cmp.Or(a.to-b.to, a.from-b.from) }) {
		effect := fmt.Sprintf("this lowers the replication factor from %d to %d for %s", c.from, c.to, describePartitions(affected[c]))
		if c.to == 1 {
			effect += "; one failed disk then loses their records"
		}
		effects = append(effects, effect)
	}
	return effects
}

// quorumEffects describes how the metadata quorum shrinks if a voter that is down is removed and no observer can replace it.
func quorumEffects(members []voter, id model.NodeID) []string {
	isVoter := slices.ContainsFunc(members, func(v voter) bool { return v.Node == id && v.Votes })
	hasObserver := slices.ContainsFunc(members, func(v voter) bool { return !v.Votes })
	if !isVoter || hasObserver || len(members) < 2 {
		return nil
	}
	remaining := len(members) - 1
	if remaining%2 == 0 { // The quorum keeps an odd number of voters.
		remaining--
	}
	return []string{fmt.Sprintf("this shrinks the metadata quorum from %d voters to %d, because no other node can replace node %d", len(members), remaining, id)}
}
