package clustercmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/model"
)

func newClusterDrainCmd(f *connect.Flags) *cobra.Command {
	var throttle moves.Throttle
	var end, dropReplicas, yes bool
	cmd := f.NodeCommand(&cobra.Command{
		Use:         "drain NODE",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Move all replicas and leadership off a node",
		Long: `Move all replicas and leadership off a node, for example to decommission it. Replicas go to the least loaded nodes, preferably in
racks that have no replica of the partition. The node keeps serving until the new replicas are in sync, and gets no new replicas
until --end.

A replica cannot move if every other node already has one, as with three nodes and replication factor 3. Such replicas stay,
unless --lower-replication-factor removes them. If the command is interrupted, run it again to resume.`,
		Example: "  barnabas cluster drain 3\n  barnabas cluster drain 3 --end",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		if end {
			warnUnused(cmd, "with --end", "lower-replication-factor", "throttle")
			return endDrain(cmd, f, id)
		}
		if dropReplicas {
			if err := confirmEffects(cmd, f, id, yes, reassign.DrainEffects); err != nil {
				return err
			}
		}
		return drain(cmd, f, id, dropReplicas, throttle)
	})
	cmd.Flags().BoolVar(&dropReplicas, "lower-replication-factor", false, "remove the replicas that cannot move because every other live node has one")
	throttle.Add(cmd)
	cmdline.AddYesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&end, "end", false, "allow replicas on the node again")
	return cmd
}

func printDrain(cmd *cobra.Command, f *connect.Flags, d *reassign.DrainReport) error {
	if d.Partitions == 0 {
		return f.Printf(cmd, d, "node %d has no replicas\n", d.Node)
	}
	return f.Printf(cmd, d, "%d of %s moved off node %d\n", d.Moved, phrase.Count(d.Partitions, "partition"), d.Node)
}

// nodeEffects returns what a change of a node would put at risk.
type nodeEffects func(context.Context, *admin.Client, model.NodeID) ([]string, error)

// confirmEffects asks before a change of a node, if that has any effects.
func confirmEffects(cmd *cobra.Command, f *connect.Flags, id model.NodeID, yes bool, effectsOf nodeEffects) error {
	return cmdline.Confirm(cmd, yes, func() (cmdline.Question, error) {
		effects, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) ([]string, error) {
			return effectsOf(ctx, a, id)
		})
		return cmdline.About(effects...), err
	})
}

func drain(cmd *cobra.Command, f *connect.Flags, id model.NodeID, dropReplicas bool, throttle moves.Throttle) error {
	return f.WithSession(cmd.Context(), func(a *admin.Client) error {
		r, err := reassign.Drain(cmd.Context(), a, id, dropReplicas, moves.Options(cmd, f, throttle))
		if err != nil {
			return err
		}
		if unchanged := r.Partitions > 0 && r.Stay+r.Hidden == r.Partitions; !unchanged {
			err = printDrain(cmd, f, r)
		}
		return cmp.Or(err, r.Incomplete("--lower-replication-factor"))
	})
}

func endDrain(cmd *cobra.Command, f *connect.Flags, id model.NodeID) error {
	err := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error { return reassign.EndDrain(ctx, a, id) })
	if err != nil {
		return err
	}
	report := struct {
		Node    model.NodeID `json:"node"`
		Drained bool         `json:"drained"`
	}{id, false}
	return f.Printf(cmd, report, "node %d accepts replicas again; run barnabas cluster rebalance to move some to it\n", id)
}
