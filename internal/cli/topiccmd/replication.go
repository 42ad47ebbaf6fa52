package topiccmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/internal/ops/reassign"
)

func newTopicSetReplicationFactorCmd(f *connect.Flags) *cobra.Command {
	var flags moves.Flags
	var factor int
	cmd := f.TopicsCommand(&cobra.Command{
		Use:   "set-replication-factor {NAME | PATTERN}…",
		Short: "Raise or lower the replication factor of topics",
		Long: `Raise or lower the replication factor of topics while they stay online, and wait until that is complete. New replicas go to other
racks first, then to the nodes with the fewest replicas. When replicas are removed, those outside the ISR go first, and the leader's
stays. Lowering prints a warning and asks first on a terminal.

This command does not change min.insync.replicas. For topics that were created on a single node, "cluster spread" raises both.`,
		Example: "  barnabas topic set-replication-factor letters -r 3\n  barnabas topic set-replication-factor 'test-*' -r 1 --dry-run",
	}, func(cmd *cobra.Command, patterns []string) error {
		if !cmd.Flags().Changed("replication-factor") {
			return usage.Errorf("missing replication factor: want -r NUMBER")
		}
		topics, err := f.ExpandTopics(cmd.Context(), patterns)
		if err != nil {
			return err
		}
		return setReplicationFactor(cmd, f, &flags, topics, factor)
	})
	cmd.Flags().IntVarP(&factor, "replication-factor", "r", 0, "new replication factor")
	cmdline.Alias(cmd.Flags(), "replication-factor", "replicas")
	flags.Add(cmd)
	return cmd
}

func setReplicationFactor(cmd *cobra.Command, f *connect.Flags, flags *moves.Flags, topics []string, factor int) error {
	return flags.Run(cmd, f, func(ctx context.Context, a *admin.Client) (reassign.Plan, error) {
		return reassign.PlanReplicationFactor(ctx, a, topics, factor)
	})
}
