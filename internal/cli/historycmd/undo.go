package historycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/undo"
)

type undoFlags struct {
	*historyFlags
	isDryRun, yes bool
}

func newUndoCmd(parent *historyFlags) *cobra.Command {
	f := &undoFlags{historyFlags: parent}
	cmd := &cobra.Command{
		Use:         "undo (ID... | --since TIME [TYPE [NAME]])",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Reverse changes from the history",
		Long: `Reverse the changes with these IDs, or all that the filters select. The command shows its plan, warns of anything that has
changed since, and checks all steps before it takes the first. It needs the permissions of the changes that it makes.

If it is interrupted, run it again with the same IDs or an absolute time. Exit code 1 if some changes cannot be undone; the others
are undone nonetheless.`,
		Example: `  barnabas history undo 18f6a62f8edbe7182efzb2
  barnabas history undo --by deployer --since 2026-11-20T08:00:00Z --dry-run
  barnabas history undo quota --since -1h`,
		Args: cmdline.Args(cobra.ArbitraryArgs),
		RunE: f.run,
	}
	f.addFilters(cmd.Flags())
	cmd.Flags().BoolVar(&f.isDryRun, "dry-run", false, "only show and check the plan")
	cmdline.AddYesFlag(cmd, &f.yes)
	return cmd
}

func (f *undoFlags) run(cmd *cobra.Command, args []string) error {
	m := f.Open()
	defer m.Close()
	plan, err := cmdline.Ask(cmd, f.yes, func() (*undo.Plan, cmdline.Question, error) {
		plan, err := f.plan(cmd.Context(), m, args)
		if err != nil {
			return nil, cmdline.Question{}, err
		}
		return plan, cmdline.Question{
			Show: func() error {
				return f.Print(cmd.OutOrStdout(), plan, func(out io.Writer) error { return printPlan(out, plan) })
			},
			Effects: plan.Warnings, Text: "Undo these changes?", IsNeedless: f.isDryRun || len(plan.Steps) == 0, Basis: plan.Basis,
		}, nil
	})
	if err != nil {
		return err
	}
	if !f.isDryRun && len(plan.Steps) > 0 {
		err := plan.Apply(cmd.Context(), f.Timeout)
		if cmdline.Warn(cmd, plan.Aborted...); err != nil {
			return fmt.Errorf("%w\nto continue, run the command again", err)
		}
		fmt.Fprintln(cmd.ErrOrStderr(), "undone")
	}
	if len(plan.Irreversible) > 0 {
		return fmt.Errorf("%s cannot be undone", phrase.Count(len(plan.Irreversible), "change"))
	}
	return nil
}

func (f *undoFlags) plan(unlimited context.Context, m *cluster.Map, args []string) (*undo.Plan, error) {
	ctx, cancel := f.WithTimeout(unlimited)
	defer cancel()
	explain := f.WatchCluster(unlimited)
	defer explain(nil)
	page, err := f.selectEntries(ctx, m, args)
	if err != nil {
		return nil, err
	}
	for _, gap := range page.Gaps {
		if gap.Precedes(page.Entries) {
			return nil, fmt.Errorf("nothing was changed: %s, so the oldest values that it has may not be the original ones\n"+
				"to return to those values anyway, give --since %s, or the IDs of the entries", gap, gap.End())
		}
	}
	target := undo.Target{Admin: admin.New(m).Strict()}
	if target.Registry, err = f.BuiltInRegistry(ctx, m); err != nil && !errors.Is(err, connect.ErrNoRegistry) {
		return nil, err
	}
	plan, err := undo.NewPlan(ctx, target, page.Entries)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", explain(err))
	}
	plan.Warnings = append(plan.Warnings, output.Printable(page.Warnings...)...)
	for _, gap := range page.Gaps {
		plan.Irreversible = append(plan.Irreversible, "all changes: "+gap.String())
	}
	return plan, nil
}

func (f *undoFlags) selectEntries(ctx context.Context, m *cluster.Map, args []string) (page history.Page, _ error) {
	hasIDs := len(args) > 0 && history.IsID(args[0])
	switch {
	case hasIDs && f.since+f.until+f.query.User+f.query.Search != "":
		return page, misuse.Errorf("give either IDs or filters")
	case !hasIDs && (f.since == "" || len(args) > 2):
		return page, misuse.Errorf("want the IDs that 'barnabas history' shows, or --since with a type and a name at most")
	case !hasIDs:
		if err := f.completeQuery(args); err != nil {
			return page, err
		}
		f.query.Limit = 0
	}

	if !hasIDs {
		return history.Fetch(ctx, m, f.query, nil)
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(args))) {
		if slices.ContainsFunc(page.Entries, func(e history.Entry) bool { return e.ID == id }) {
			continue // It is a part of an earlier change.
		}
		entries, err := history.FetchChange(ctx, m, id)
		if err != nil {
			return page, err
		}
		page.Entries = append(page.Entries, entries...)
	}
	return page, nil
}

func printPlan(out io.Writer, plan *undo.Plan) error {
	var text strings.Builder
	for _, s := range plan.Steps {
		fmt.Fprintf(&text, "%s\n  %s\n", s.Resource, strings.Join(s.Details(), "\n  "))
	}
	output.PrintLabeled(&text, "cannot undo", plan.Irreversible...)
	_, err := io.WriteString(out, cmp.Or(text.String(), "nothing to undo\n"))
	return err
}
