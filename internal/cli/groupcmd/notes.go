package groupcmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/facts"
	"github.com/barnabas-log/barnabas/wire"
)

// remarksOn returns the notes on a group, and how far back they reach. A script gets no line about a group that is up to date and has no notes.
func remarksOn(cmd *cobra.Command, r *facts.GroupReport) []string {
	lines := r.Notes.Lines()
	isWanted := len(lines) > 0 || output.IsTerminal(cmd.ErrOrStderr())
	if coverage := r.Coverage(); coverage != "" && isWanted {
		lines = append(lines, "note: "+coverage)
	}
	return lines
}

// sinksOf returns the source of the notes on a sink's connector.
func sinksOf(f *connect.Flags) *facts.Sinks {
	w, _ := f.OpenConnectWorker() // A note does without it, and the connect command reports what is wrong.
	return &facts.Sinks{Worker: w}
}

// explainMissingGroup prints the notes on a group if a command has failed to find it. Expired offsets take their group with them.
func explainMissingGroup(cmd *cobra.Command, f *connect.Flags, group string, failure error) {
	if !errors.Is(failure, wire.GroupIDNotFound) {
		return
	}
	_ = f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error { // The command reports its own failure.
		if r := facts.MissingGroup(ctx, a, group, sinksOf(f)); len(r.Notes) > 0 {
			connect.PrintRemarks(cmd.ErrOrStderr(), remarksOn(cmd, &r))
		}
		return nil
	})
}
