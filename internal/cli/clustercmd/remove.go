package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/model"
)

func newClusterRemoveCmd(f *connect.Flags) *cobra.Command {
	var force, yes bool
	cmd := f.NodeCommand(&cobra.Command{
		Use:         "remove NODE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Remove a node from the cluster permanently",
		Long: `Remove a node from the cluster permanently. Its remaining replicas are rebuilt on other nodes, another node replaces it as a
voter, and the cluster no longer waits for it. Drain the node if you can, and stop it before you remove it.

The command fails if no other node can take a replica. With --force, such partitions continue with one replica fewer, and
partitions whose only replica is on the node are lost. A removed node that restarts with its old data directory rejoins without
its replicas, unless a new node has taken its id.`,
		Example: "  barnabas cluster drain 3\n  barnabas cluster remove 3",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		return removeNode(cmd, f, id, force, yes)
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove the node even if partitions lose a replica, or their only one")
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}

func removeNode(cmd *cobra.Command, f *connect.Flags, id model.NodeID, force, yes bool) error {
	removal, err := cmdline.Ask(cmd, yes, func() (*reassign.Removal, cmdline.Question, error) {
		removal, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*reassign.Removal, error) {
			return reassign.PlanRemoval(ctx, a, id, force)
		})
		if err != nil {
			return nil, cmdline.Question{}, err
		}
		return removal, cmdline.About(removal.Effects...), nil
	})
	if err != nil {
		return err
	}
	return f.WithSession(cmd.Context(), func(a *admin.Client) error {
		report, err := reassign.Remove(cmd.Context(), a, removal, moves.Options(cmd, f, 0))
		if err != nil {
			return err
		}
		return f.Printf(cmd, report, "node %d is removed\n", id)
	})
}
