package groupcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
)

// NewCoord returns the coord command, which mirrors the kpax command of that name.
func NewCoord() *cobra.Command {
	f := new(connect.Flags)
	cmd := f.GroupCommand(&cobra.Command{
		Use:     "coord GROUP",
		Short:   "Print which broker coordinates a group",
		Long:    "Print which broker coordinates a group: its id and address.",
		Example: "  barnabas coord readers",
	}, func(cmd *cobra.Command, group string) error {
		return f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
			node, err := a.GroupCoordinator(ctx, group)
			if err != nil {
				return adminerr.Cause(err)
			}
			return f.Printf(cmd, map[string]any{"node": node.ID, "address": node.Address}, "%d %s\n", node.ID, node.Address)
		})
	})
	f.Add(cmd)
	return cmd
}
