package groupcmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/groups"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
)

func newGroupLagCmd(f *connect.Flags) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "lag {GROUP | --all}",
		Short: "Show the consumer lag of one group or all groups",
		Long: `Show the consumer lag of a group per partition or, with --all, of all groups per topic, largest first. The broker's /metrics also
report the lag, in records and in seconds.

In an assigned partition without a committed offset, all records count as lag. Records that were deleted before the group read them
are not lag; they are shown as MISSED.`,
		Example: "  barnabas group lag payments --json\n  barnabas group lag --all",
		Args: func(cmd *cobra.Command, a []string) error {
			if all {
				return cmdline.Args(cobra.ExactArgs(0))(cmd, a)
			}
			return cmdline.Args(cobra.ExactArgs(1))(cmd, a)
		},
		RunE: func(cmd *cobra.Command, a []string) error {
			if all {
				return allLags(cmd, f)
			}
			return groupLag(cmd, f, a[0])
		},
		ValidArgsFunction: f.CompleteGroups,
	}
	cmd.Flags().BoolVar(&all, "all", false, "all groups")
	return cmd
}

func groupLag(cmd *cobra.Command, f *connect.Flags, group string) error {
	return f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
		offsets, err := groups.Lag(ctx, a, group)
		if err != nil {
			return err
		}
		if !f.JSON {
			warnOfLongTransactions(ctx, cmd, a, offsets)
			if unlisted := groups.Unlisted(ctx, a, offsets); unlisted != nil {
				cmd.PrintErrf("note: the group has neither a committed offset nor a member for %s, so the records there do not count as lag\n", phrase.List(unlisted))
			}
		}
		return f.Print(cmd.OutOrStdout(), offsets, func(out io.Writer) error { return printOffsets(out, offsets) })
	})
}

// warnOfLongTransactions names the transactions that may explain a group's lag.
func warnOfLongTransactions(ctx context.Context, cmd *cobra.Command, a *admin.Client, offsets []groups.Offset) {
	if !slices.ContainsFunc(offsets, func(o groups.Offset) bool { return o.Lag > 0 }) {
		return
	}
	for _, t := range lookup.LongTransactions(ctx, a) {
		if slices.ContainsFunc(offsets, func(o groups.Offset) bool { return slices.Contains(t.Partitions, o.Of()) }) {
			cmd.PrintErrf("warning: %s; %s\n", t, lookup.FenceAdvice)
		}
	}
}

func allLags(cmd *cobra.Command, f *connect.Flags) error {
	var lags []groups.TopicLag
	err := f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) (err error) {
		lags, err = groups.LagOfAll(ctx, a)
		return err
	})
	if err != nil {
		return err
	}
	return f.Print(cmd.OutOrStdout(), lags, func(out io.Writer) error {
		missed := missedColumn(slices.ContainsFunc(lags, func(l groups.TopicLag) bool { return l.Missed > 0 }))
		return output.WriteTable(out, "GROUP\tTOPIC\tPARTITIONS\tLAG"+missed.cell("MISSED"), func(w io.Writer) {
			for _, l := range lags {
				fmt.Fprintf(w, "%s\t%s\t%d\t%d%s\n", phrase.Printable(l.Group), l.Topic, l.Partitions, l.Lag, missed.cell(l.Missed))
			}
		})
	})
}
