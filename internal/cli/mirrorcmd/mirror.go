// Package mirrorcmd implements the mirror command.
//
// Its tests are in internal/cli.
package mirrorcmd

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
)

// New returns the mirror command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "mirror",
		Short: "Mirror topics and group offsets from another cluster",
		Long: `Mirror topics and group offsets from Kafka or Barnabas. A mirror topic is a read-only copy with the source's offsets, until you
promote it. The source is never written to. --brokers and the other connection flags name the cluster that holds the copy.`,
		Example: "  barnabas mirror create old --source kafka-1:9092 --topics 'orders.*'\n  barnabas mirror status old\n  barnabas mirror promote old",
	})
	f.Add(cmd)
	cmd.AddCommand(newCreate(f), newUpdate(f), newStatus(f), newVerify(f), newPause(f), newResume(f), newPromote(f), newFailover(f),
		newPrune(f), newDelete(f))
	return cmd
}

// send executes a command, and prints its warnings.
func send(cmd *cobra.Command, f *connect.Flags, c mirror.Command) (*mirror.Result, error) {
	r, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*mirror.Result, error) {
		return mirror.Send(ctx, a.Cluster(), c)
	})
	if errors.Is(err, mirror.ErrNoController) {
		return nil, f.NameSilentNodes(cmd.Context(), err)
	}
	if err != nil {
		return nil, err
	}
	printWarnings(cmd, r.Warnings)
	return r, nil
}

func printWarnings(cmd *cobra.Command, warnings []string) {
	output.PrintLabeled(cmd.ErrOrStderr(), "warning:", output.Printable(warnings...)...)
}

// describe returns the status of the mirror and the topics that the arguments name.
func describe(cmd *cobra.Command, f *connect.Flags, args []string) (*mirror.Status, error) {
	if args[0] == "" {
		return nil, misuse.Errorf("the mirror's name is empty")
	}
	r, err := send(cmd, f, mirror.Command{Op: mirror.Describe, Name: args[0], Topics: args[1:]})
	if err != nil || len(r.Mirrors) != 1 {
		return nil, cmp.Or(err, tunnel.Mirror.NotSupported())
	}
	return &r.Mirrors[0], nil
}

// withNames sets up a command whose arguments are a mirror and, unless it limits them itself, some of its topics.
func withNames(f *connect.Flags, cmd *cobra.Command) *cobra.Command {
	if cmd.Args == nil {
		cmd.Args = cmdline.Args(cobra.MinimumNArgs(1))
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, have []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(have) > 0 {
			return f.CompleteTopics(cmd, nil, typed)
		}
		return f.CompleteFrom(func(ctx context.Context, a *admin.Client) (names []string, _ error) {
			r, err := mirror.Send(ctx, a.Cluster(), mirror.Command{Op: mirror.Describe})
			if err != nil {
				return nil, err
			}
			for _, m := range r.Mirrors {
				names = append(names, m.Name)
			}
			return names, nil
		})
	}
	return cmd
}
