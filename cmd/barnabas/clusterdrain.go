package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/wire"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/balance"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
)

// ofNode makes cmd a command about one node, its only argument.
func (f *clientFlags) ofNode(cmd *cobra.Command, run func(cmd *cobra.Command, id model.NodeID) error) *cobra.Command {
	cmd.Args = args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = func(_ *cobra.Command, have []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(have) > 0 {
			return nil, noFiles
		}
		return f.asking(brokerNames)
	}
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		n, err := strconv.ParseInt(a[0], 10, 32)
		if err != nil || n < 0 {
			return usage("node %q: want a node id, as shown by cluster status", a[0])
		}
		return run(cmd, model.NodeID(n))
	}
	return cmd
}

func newClusterDrainCmd(f *clientFlags) *cobra.Command {
	var d drain
	var end bool
	cmd := f.ofNode(&cobra.Command{
		Use:   "drain NODE",
		Short: "Move all replicas and leadership off a node",
		Long: `Move all replicas and leadership off a node, for example to decommission it. Replicas go to the least loaded nodes, preferably in
racks that have no replica of the partition. The node keeps serving until the new replicas are in sync, and gets no new replicas
until --end.

A replica cannot move if every other node already has one, as with three nodes and replication factor 3. Such replicas stay,
unless --fewer-copies removes them. If the command is interrupted, run it again to resume.`,
		Example: "  barnabas cluster drain 3\n  barnabas cluster drain 3 --end",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		d.Node = id
		if end {
			return f.endDrain(cmd, id)
		}
		return f.drain(cmd, &d)
	})
	cmd.Flags().BoolVar(&d.fewer, "fewer-copies", false, "lower the replication factor where no other node can take a replica")
	d.rate.add(cmd)
	addYesFlag(cmd, &d.yes)
	cmd.Flags().BoolVar(&end, "end", false, "allow replicas on the node again")
	return cmd
}

// drain is what cluster drain did, and prints.
type drain struct {
	Node       model.NodeID `json:"node"`
	Partitions int          `json:"partitions"` // Hosted by the node at the start.
	Moved      int          `json:"moved"`      // Reassigned to other nodes.
	Stay       int          `json:"stay"`       // No target node is available.
	Leaderless int          `json:"leaderless"` // No leader to replicate from.
	fewer, yes bool
	rate       rate
}

func (d *drain) show(out io.Writer) error {
	if d.Partitions == 0 {
		_, err := fmt.Fprintf(out, "node %d has no replicas\n", d.Node)
		return err
	}
	_, err := fmt.Fprintf(out, "%d of %s moved off node %d\n", d.Moved, count(d.Partitions, "partition"), d.Node)
	return err
}

// left returns an error that explains why the node still has replicas, or nil if it has none. anyway names the flag
// that drops them.
func (d *drain) left(anyway string) error {
	switch {
	case d.Leaderless > 0:
		return fmt.Errorf("node %d has replicas of %s without a leader, which cannot be moved: start the nodes that were last in the ISR",
			d.Node, count(d.Leaderless, "partition"))
	case d.Stay > 0 && d.fewer:
		return fmt.Errorf("node %d has the only replica of %s, and no other node is up to take it", d.Node, count(d.Stay, "partition"))
	case d.Stay > 0:
		return fmt.Errorf("cannot move %s off node %d: every other node that is up already has a replica. Add a node, or use %s",
			count(d.Stay, "partition"), d.Node, anyway)
	}
	return nil
}

func (f *clientFlags) drain(cmd *cobra.Command, d *drain) error {
	if d.fewer {
		var plan []balance.Move
		err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			l, err := survey(ctx, m)
			if err == nil {
				plan, _ = d.plan(l)
			}
			return err
		})
		if err == nil {
			err = confirmDestructive(cmd, d.yes, replicationEffects(plan)...)
		}
		if err != nil {
			return err
		}
	}
	if err := f.empty(cmd, d); err != nil {
		return err
	}
	if d.Stay > 0 && d.Stay == d.Partitions {
		return d.left("--fewer-copies") // Nothing has changed.
	}
	if err := f.print(cmd.OutOrStdout(), d, d.show); err != nil {
		return err
	}
	return d.left("--fewer-copies")
}

// empty reassigns all movable replicas off a node, including those of partitions created meanwhile. If none can
// move, nothing changes.
func (f *clientFlags) empty(cmd *cobra.Command, d *drain) error {
	for first := true; ; first = false {
		var plan []balance.Move
		var begun []model.Partition
		err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			l, err := survey(ctx, m)
			if err != nil {
				return err
			}
			if err := l.check(d.Node); err != nil {
				return err
			}
			had := 0
			plan, had = d.plan(l)
			for id, from := range l.moving {
				if slices.Contains(from, int32(d.Node)) {
					begun = append(begun, id)
				}
			}
			had += len(begun)
			if first {
				d.Partitions = had
			}
			if first && had > 0 && d.Stay == had {
				plan = nil
				return nil
			}
			return f.changeList(ctx, m, health.Drained, d.Node, true)
		})
		if err != nil {
			return err
		}
		d.Moved = d.Partitions - d.Stay - d.Leaderless
		if len(plan)+len(begun) == 0 {
			return nil
		}
		if err := f.move(cmd, plan, begun, d.rate); err != nil {
			return err
		}
	}
}

// plan picks new nodes for the node's replicas, and counts the replicas.
func (d *drain) plan(l *layout) (plan []balance.Move, had int) {
	holds := func(p balance.Partition) bool { return slices.Contains(p.Replicas, d.Node) }
	d.Leaderless = 0
	for _, p := range l.takeLeaderless() {
		if holds(p) {
			d.Leaderless++
		}
	}
	had = d.Leaderless
	for _, p := range l.parts {
		if holds(p) {
			had++
		}
	}
	plan, d.Stay = balance.Drain(l.nodes, l.parts, d.Node, d.fewer)
	return plan, had
}

// changeList adds a node to a cluster-wide list or removes it. Kafka has no such lists, so a drained Kafka broker
// may get new partitions.
func (f *clientFlags) changeList(ctx context.Context, m *cluster.Map, key string, id model.NodeID, in bool) error {
	change := []keyValue{{key, strconv.Itoa(int(id))}}
	a := &alteration{subtract: change}
	if in {
		a = &alteration{add: change}
	}
	err := alterConfig(ctx, m, resource{kindBroker, ""}, a)
	if errors.Is(err, wire.InvalidConfig) {
		return nil
	}
	return err
}

func (f *clientFlags) endDrain(cmd *cobra.Command, id model.NodeID) error {
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		l, err := survey(ctx, m)
		if err != nil {
			return err
		}
		if err := l.check(id); err != nil {
			return err
		}
		return f.changeList(ctx, m, health.Drained, id, false)
	})
	if err != nil {
		return err
	}
	report := struct {
		Node    model.NodeID `json:"node"`
		Drained bool         `json:"drained"`
	}{id, false}
	return f.print(cmd.OutOrStdout(), report, func(out io.Writer) error {
		_, err := fmt.Fprintf(out, "node %d accepts replicas again; run barnabas cluster rebalance to move some to it\n", id)
		return err
	})
}
