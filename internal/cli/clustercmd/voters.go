package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/placement/voters"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func newClusterVotersCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "voters",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show and change the voters of the metadata quorum",
		Long: `Show the voters and observers of the metadata quorum. A majority of voters must be up.

The quorum has 1, 3 or 5 voters, which are chosen automatically: another node replaces a voter that is gone. Manual changes are
possible only if more nodes are eligible than the quorum has voters.`,
		Example: "  barnabas cluster voters\n  barnabas cluster voters add 6",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return printVoters(cmd, f) },
	}
	add := f.NodeCommand(&cobra.Command{
		Use:         "add NODE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Make a node a voter, replacing another voter",
		Long:        "Make a node a voter. It replaces a voter from a rack with several voters, if there is one, and never the active controller.",
		Example:     "  barnabas cluster voters add 6",
	}, func(cmd *cobra.Command, id model.NodeID) error { return changeVoter(cmd, f, id, voters.Promote) })
	var yes bool
	remove := f.NodeCommand(&cobra.Command{
		Use:         "remove NODE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Replace a voter with another node",
		Example:     "  barnabas cluster voters remove 2",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		if err := confirmEffects(cmd, f, id, yes, voters.RemovalEffects); err != nil { // The quorum may shrink.
			return err
		}
		return changeVoter(cmd, f, id, voters.Demote)
	})
	cmdline.AddYesFlag(remove, &yes)
	cmd.AddCommand(add, remove)
	return cmd
}

// quorumRole names a node's role in the metadata quorum.
func quorumRole(isLeader, isVoter bool) string {
	switch {
	case isLeader:
		return "leader"
	case isVoter:
		return "voter"
	}
	return "observer"
}

func printVoters(cmd *cobra.Command, f *connect.Flags) error {
	quorum, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*voters.Quorum, error) {
		quorum, err := voters.DescribeWithin(ctx, a, f.ControllerWait(cmd.OutOrStdout()))
		if err != nil || quorum.HasLeader() {
			return quorum, err
		}
		var missing incomplete.List
		missing.Warn("the lag; the observers", wire.NotController)
		return quorum, missing.Err()
	})
	if err := connect.ReportGaps(cmd.ErrOrStderr(), err); err != nil {
		return err
	}
	return f.Print(cmd.OutOrStdout(), quorum.Members, func(out io.Writer) error {
		return output.WriteRows(out, "NODE\tRACK\tQUORUM\tLAG\tDIRECTORY", quorum.Members, func(w io.Writer, v voters.Member) {
			lag, directory := "-", "-"
			if v.Lag != nil {
				lag = fmt.Sprint(*v.Lag)
			}
			if !v.Directory.IsZero() { // A standalone node has no directory id in the log.
				directory = v.Directory.String()
			}
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", v.Node, cmp.Or(v.Rack, "-"), quorumRole(v.Leads, v.Votes), lag, directory)
		})
	})
}

func changeVoter(cmd *cobra.Command, f *connect.Flags, id model.NodeID, change func(context.Context, *admin.Client, model.NodeID) error) error {
	err := f.Call(cmd.Context(), connect.RetryConnected, func(ctx context.Context, a *admin.Client) error { return change(ctx, a, id) })
	if err != nil {
		return err
	}
	return printVoters(cmd, f)
}
