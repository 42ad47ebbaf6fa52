// Package connectorcmd implements the connect command, which shows and changes the connectors of Kafka Connect.
//
// Its tests are in internal/test/httpapi and tests/clients/connect.
package connectorcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/connect/connectors"
)

// New returns the connect command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "connect",
		Short: "Show and manage the connectors of Kafka Connect",
		Long: `Show and manage the connectors of your own Kafka Connect workers. Barnabas runs no connectors itself.

list and describe need no set-up, because they read the workers' status topic. The other commands need a worker's URL, from
--connect-url or from "connect" in the cluster's entry of the clusters file. Secrets are never printed.`,
		Example: `  barnabas connect list
  barnabas connect describe orders-sink
  barnabas connect restart orders-sink --only-failed --connect-url http://connect:8083`,
	})
	f.Add(cmd)
	f.AddConnectFlags(cmd)
	cmd.AddCommand(
		newListCmd(f), newDescribeCmd(f), newConfigCmd(f), newOffsetsCmd(f), newPluginsCmd(f), newCreateCmd(f), newEditCmd(f),
		newChangeCmd(f, "pause", "Pause a connector and its tasks", "paused", (*connectors.Manager).Pause),
		newChangeCmd(f, "stop", "Stop a connector, and remove its tasks", "stopped", (*connectors.Manager).Stop),
		newChangeCmd(f, "resume", "Resume a paused or stopped connector", "resumed", (*connectors.Manager).Resume),
		newRestartCmd(f),
		newChangeCmd(f, "reset-offsets", "Delete all offsets of a stopped connector", "reset the offsets of", (*connectors.Manager).ResetOffsets),
		newChangeCmd(f, "delete", "Delete a connector, but not its offsets or topics", "deleted", (*connectors.Manager).Delete),
	)
	return cmd
}

// withManager calls do with the request timeout.
func withManager(ctx context.Context, f *connect.Flags, do func(context.Context, *connectors.Manager) error) error {
	w, err := f.OpenConnectWorker()
	if err != nil {
		return err
	}
	if w == nil {
		return misuse.Errorf("this needs a Connect worker: add --connect-url http://HOST:8083, or connect.url to the cluster's entry in the clusters file")
	}
	return f.Call(ctx, connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
		m, err := connectors.Manage(ctx, a, w)
		if err != nil {
			return err
		}
		return do(ctx, m)
	})
}
