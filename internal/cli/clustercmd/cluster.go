// Package clustercmd implements the cluster command.
package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
)

// New returns the cluster command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := &cobra.Command{
		Use:     "cluster",
		Short:   "Inspect and manage the cluster",
		Example: `  barnabas cluster status`,
		Args:    cmdline.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f.Add(cmd)
	cmd.AddCommand(newClusterStatusCmd(f), newClusterHealthCmd(f), newClusterSpreadCmd(f), newClusterDrainCmd(f), newClusterRemoveCmd(f), newClusterMaintenanceCmd(f), newClusterRebalanceCmd(f), newClusterVotersCmd(f), newClusterRecoverCmd(f),
		newClusterRestoreCmd(f), newClusterReclaimCmd(f), newClusterSecureCmd(f), newClusterKeyCmd(f), newClusterFeaturesCmd(f))
	return cmd
}
