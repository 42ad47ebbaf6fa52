package clustercmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/model"
)

func newClusterMaintenanceCmd(f *connect.Flags) *cobra.Command {
	var duration time.Duration
	var end bool
	cmd := f.NodeCommand(&cobra.Command{
		Use:         "maintenance NODE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Put a node in maintenance mode for planned downtime",
		Long: `Put a node in maintenance mode for planned downtime. During that time its replicas are not rebuilt on other nodes, which otherwise
happens after replica.replacement.delay.ms. cluster status shows nodes in maintenance.`,
		Example: "  barnabas cluster maintenance 3 --for 2h\n  barnabas cluster maintenance 3 --end",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		if end == (duration != 0) || duration < 0 {
			return misuse.Errorf("want one of --for, such as --for 2h, and --end")
		}
		return setMaintenance(cmd, f, id, duration)
	})
	cmdline.DurationVar(cmd.Flags(), &duration, "for", 0, "duration of the maintenance")
	cmd.Flags().BoolVar(&end, "end", false, "end the maintenance early")
	return cmd
}

func setMaintenance(cmd *cobra.Command, f *connect.Flags, id model.NodeID, duration time.Duration) error {
	until, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*time.Time, error) {
		return reassign.SetMaintenance(ctx, a, id, duration)
	})
	if err != nil {
		return err
	}
	report := struct {
		Node  model.NodeID `json:"node"`
		Until *time.Time   `json:"until"` // Nil if maintenance has ended.
	}{id, until}
	if duration == 0 {
		return f.Printf(cmd, report, "node %d is no longer in maintenance\n", id)
	}
	return f.Printf(cmd, report, "node %d is in maintenance for %s\n", id, phrase.Duration(duration))
}
