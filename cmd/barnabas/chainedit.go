package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// copyModeKey is the topic setting that selects the replication mode.
const copyModeKey = "replication.mode"

// chainChange is a validated change of one chain.
type chainChange struct {
	layout    *layout
	was, next *config.Chain  // was is nil for a new chain, and next is nil for a deleted one.
	chains    []config.Chain // All chains after the change.
	plan      []balance.Move
	begun     []model.Partition
}

// prepare validates the change and plans its reassignments, without changing the cluster.
func (e *chainEdit) prepare(ctx context.Context, m *cluster.Map) (*chainChange, error) {
	l, err := survey(ctx, m)
	if err != nil {
		return nil, err
	}
	c, all := &chainChange{layout: l}, l.chains.Chains
	at := slices.IndexFunc(all, func(c config.Chain) bool { return c.Name == e.name })
	if at >= 0 {
		c.was = &all[at]
	}
	if c.next, err = e.change(c.was); err != nil {
		return nil, err
	}
	if c.next != nil {
		for _, n := range c.next.Nodes {
			if err := l.check(model.NodeID(n)); err != nil {
				return nil, err
			}
		}
	}
	c.chains = replaceChain(all, at, c.next)
	if err := check(c.chains); err != nil {
		return nil, err
	}
	l.takeLeaderless()
	c.plan, c.begun = homeward(l, c.chains)
	return c, nil
}

// apply stores the changed chain and sets the replication mode of its topics.
func (e *chainEdit) apply(ctx context.Context, m *cluster.Map, c *chainChange) error {
	if !c.layout.chainsKept { // From now on the chains in the nodes' configuration files no longer apply.
		if err := keep(ctx, m, c.layout.chains.Chains); err != nil {
			return err
		}
	}
	if err := e.store(ctx, m, c.was, c.next); err != nil {
		return err
	}
	return modes(ctx, m, c.layout, c.was, c.chains)
}

// run changes the chain and waits for the reassignments to complete.
func (e *chainEdit) run(cmd *cobra.Command) error {
	var c *chainChange
	prepare := func(ctx context.Context, m *cluster.Map) (err error) {
		c, err = e.prepare(ctx, m)
		return err
	}
	// The user may sit at the prompt for a long time, so the plan is made again until it has no unconfirmed effects.
	for confirmed := []string(nil); ; {
		if err := e.with(cmd.Context(), prepare); err != nil {
			return err
		}
		effects := replicationEffects(c.plan)
		if slices.Equal(effects, confirmed) {
			break
		}
		if err := confirmDestructive(cmd, e.yes, effects...); err != nil {
			return err
		}
		if confirmed = effects; !willAsk(cmd, e.yes) {
			break
		}
	}
	if err := e.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error { return e.apply(ctx, m, c) }); err != nil {
		return err
	}
	if err := e.move(cmd, c.plan, c.begun, e.rate); err != nil {
		return err
	}
	return e.report(cmd, c)
}

func (e *chainEdit) report(cmd *cobra.Command, c *chainChange) error {
	report := struct {
		Chain   string `json:"chain"`
		Moved   int    `json:"moved"`             // Partitions.
		Lowered int    `json:"lowered,omitempty"` // Moved partitions that now have fewer replicas.
	}{e.name, len(c.plan), len(shrinkingMoves(c.plan))}
	return e.print(cmd.OutOrStdout(), report, func(out io.Writer) error {
		if c.next == nil {
			_, err := fmt.Fprintf(out, "chain %s deleted; its topics stay where they are\n", e.name)
			return err
		}
		_, err := fmt.Fprintf(out, "chain %s has %s on %s; %s moved%s\n", e.name, rangeText(c.next), count(len(c.next.Nodes), "node"),
			count(report.Moved, "partition"), textIf(report.Lowered > 0, "; replication factor lowered for "+count(report.Lowered, "partition")))
		return err
	})
}

// replaceChain puts next in the place of the chain at an index, which is -1 for a new one.
func replaceChain(all []config.Chain, at int, next *config.Chain) []config.Chain {
	out := slices.Clone(all)
	switch {
	case next == nil:
		return slices.Delete(out, at, at+1)
	case at < 0:
		return append(out, *next)
	}
	out[at] = *next
	return out
}

// check rejects conflicting chains.
func check(all []config.Chain) error {
	list := make([]string, len(all))
	for i, c := range all {
		list[i] = c.String()
	}
	_, err := config.ParseChains(list)
	return err
}

// keep stores chains in the cluster metadata.
func keep(ctx context.Context, m *cluster.Map, all []config.Chain) error {
	if len(all) == 0 {
		return nil
	}
	list := make([]string, len(all))
	for i, c := range all {
		list[i] = c.String()
	}
	return alterConfig(ctx, m, resource{kindBroker, ""}, &alteration{add: []keyValue{{config.ChainsKey, strings.Join(list, ",")}}})
}

// store replaces a chain in the cluster metadata; was or next may be nil. New topics use it from then on. Each step
// adds or removes one chain, so that concurrent edits of different chains do not overwrite each other.
func (e *chainEdit) store(ctx context.Context, m *cluster.Map, was, next *config.Chain) error {
	alter := func(a alteration) error { return alterConfig(ctx, m, resource{kindBroker, ""}, &a) }
	if was != nil {
		if err := alter(alteration{subtract: []keyValue{{config.ChainsKey, was.String()}}}); err != nil {
			return err
		}
	}
	if next == nil {
		return nil
	}
	err := alter(alteration{add: []keyValue{{config.ChainsKey, next.String()}}})
	if err != nil && was != nil {
		err = errors.Join(err, alter(alteration{add: []keyValue{{config.ChainsKey, was.String()}}}))
	}
	return err
}

// modes enables chain replication for topics in a chain, and restores the default mode for topics that left the
// changed chain.
func modes(ctx context.Context, m *cluster.Map, l *layout, was *config.Chain, all []config.Chain) error {
	const together = 500 // Topics in a request.
	c := config.Cluster{Chains: all}
	seen := map[string]bool{}
	q := wire.NewIncrementalAlterConfigsRequest()
	send := func() error {
		b, err := resource{kindTopic, ""}.broker(ctx, m)
		if err != nil {
			return err
		}
		r, err := ask[*wire.IncrementalAlterConfigsResponse](ctx, b, q)
		if err != nil {
			return err
		}
		var errs []error
		for _, x := range r.Responses {
			if code := wire.ErrorCode(x.ErrorCode); code != wire.UnknownTopicOrPartition { // It was deleted meanwhile.
				errs = append(errs, refusal(x.ErrorCode, x.ErrorMessage))
			}
		}
		q.Resources = q.Resources[:0]
		return errors.Join(errs...)
	}
	for _, p := range l.parts {
		if seen[p.Topic] {
			continue
		}
		seen[p.Topic] = true
		chained := c.ChainOf(p.Topic) != nil
		if !chained && (was == nil || !was.Holds(p.Topic)) {
			continue
		}
		r := wire.Extend(&q.Resources)
		r.ResourceType, r.ResourceName = kindTopic.code, p.Topic
		x := wire.Extend(&r.Configs)
		if x.Name, x.ConfigOperation = copyModeKey, opDelete; chained {
			x.ConfigOperation, x.Value = opSet, new("chain")
		}
		if len(q.Resources) == together {
			if err := send(); err != nil {
				return err
			}
		}
	}
	if len(q.Resources) == 0 {
		return nil
	}
	return send()
}

// homeward plans reassignments for partitions that are not on their chain's nodes. Reassignments already in
// progress are returned in begun.
func homeward(l *layout, all []config.Chain) (plan []balance.Move, begun []model.Partition) {
	c := config.Cluster{Chains: all}
	for _, p := range l.parts {
		chain := c.ChainOf(p.Topic)
		if chain == nil || slices.Equal(numbers(p.Replicas), chain.Nodes) {
			continue
		}
		from := p.Replicas
		p.Replicas = nil
		for _, n := range chain.Nodes {
			p.Replicas = append(p.Replicas, model.NodeID(n))
		}
		plan = append(plan, balance.Move{Partition: p, From: from})
	}
	for id := range l.moving {
		if c.ChainOf(id.Topic) != nil && !slices.ContainsFunc(plan, func(m balance.Move) bool { return m.Partition.Partition == id }) {
			begun = append(begun, id)
		}
	}
	return plan, begun
}
