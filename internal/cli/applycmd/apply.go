// Package applycmd implements the apply and export commands.
package applycmd

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
)

type applyFlags struct {
	connect.Flags
	apply.Options
	files              []string
	throttle           moves.Throttle
	dryRun, check, yes bool
}

// NewApply returns the apply command.
func NewApply() *cobra.Command {
	f := new(applyFlags)
	cmd := &cobra.Command{
		Use:         "apply -f FILE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Make topics, users, ACLs, quotas and schemas match a file",
		Long: `Make a cluster match a file in the format of "barnabas export". The command prints its plan and has the cluster validate it before it
changes anything. If it is interrupted, run it again.

Without --prune or --prune-access, nothing is deleted. A change that can delete records or lock clients out needs a confirmation, or
--yes in a script.`,
		Example: `  barnabas apply -f cluster.yaml --dry-run
  barnabas apply -f cluster.yaml
  barnabas apply -f billing.yaml --prune billing. --yes
  barnabas apply -f teams/ --prune-access --check`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.Add(cmd)
	f.AddRegistryFlag(cmd)
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.files, "file", "f", nil, "a `file` in YAML or JSON, a directory of them, or - for standard input; may be repeated")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	flags.BoolVar(&f.check, "check", false, "change nothing, and exit with 1 if anything differs")
	flags.StringVar(&f.Prune, "prune", "", "delete what is not in the file and has a name with this `prefix`")
	flags.BoolVar(&f.PruneAccess, "prune-access", false, "delete all users, roles, ACLs and quotas that are not in the file")
	flags.BoolVar(&f.Widen, "widen", false, "let pruning delete ACLs whose deletion can give access, such as deny ACLs")
	flags.BoolVar(&f.SetPasswords, "set-passwords", false, "also set the passwords of users that exist")
	f.throttle.Add(cmd)
	cmdline.AddYesFlag(cmd, &f.yes)
	return cmd
}

func (f *applyFlags) load(cmd *cobra.Command) (*apply.File, error) {
	switch {
	case len(f.files) == 0:
		return nil, misuse.Errorf("missing file: want -f FILE")
	case f.Widen && !cmd.Flags().Changed("prune") && !f.PruneAccess:
		return nil, misuse.Errorf("--widen needs --prune or --prune-access, because nothing is deleted without them")
	case cmd.Flags().Changed("prune") && f.Prune == "":
		return nil, misuse.Errorf("--prune is empty: want the prefix of the names that the file is responsible for, or --prune-access")
	case f.check && f.SetPasswords:
		return nil, misuse.Errorf("--check cannot compare passwords: remove --set-passwords")
	}
	var stdin io.Reader
	if slices.Contains(f.files, "-") { // Otherwise the input is left for the confirmation.
		stdin = cmdline.Interruptible(cmd.Context(), cmd.InOrStdin())
	}
	file, err := apply.LoadAll(f.files, stdin)
	if err != nil {
		return nil, &misuse.Error{Err: err}
	}
	return file, nil
}

// result is the output with --json.
type result struct {
	*apply.Plan
	Done int `json:"done"` // The number of steps that were executed.
}

func (f *applyFlags) run(cmd *cobra.Command) error {
	file, err := f.load(cmd)
	if err != nil {
		return err
	}
	// Each request has its own timeout, because a file can have any size.
	return f.WithSession(cmd.Context(), func(a *admin.Client) error { return f.applyFile(cmd, a, file) })
}

func (f *applyFlags) applyFile(cmd *cobra.Command, a *admin.Client, file *apply.File) (err error) {
	ctx := cmd.Context()
	target := apply.Target{Name: f.ClusterName, Admin: a, Timeout: f.Timeout}
	if f.check || f.dryRun {
		target.Timeout = f.ControllerWait(cmd.OutOrStdout())
	}
	if len(file.Schemas) > 0 || file.HasSeeds() && f.Registry != connect.NoRegistry {
		target.Registry, err = f.OpenRegistry(ctx, a.Cluster())
		if err != nil && (len(file.Schemas) > 0 || !errors.Is(err, connect.ErrNoRegistry)) {
			return err
		}
	}
	f.Caller, f.Moves = f.Resolved.User, moves.Options(cmd, &f.Flags, f.throttle)
	f.CallerAvoidsSCRAM, f.IsDryRun = !f.Resolved.UsesSCRAM(), f.dryRun
	isShown := false
	plan, err := cmdline.Ask(cmd, f.yes, func() (*apply.Plan, cmdline.Question, error) {
		plan, err := f.plan(cmd, target, file)
		if isShown = err == nil; !isShown {
			return nil, cmdline.Question{}, err
		}
		return plan, f.questionAbout(cmd, target, file, plan), nil
	})
	if !isShown {
		return err
	}

	r := result{Plan: plan}
	if err == nil && !f.dryRun && !f.check {
		warned := len(plan.Skipped)
		r.Done, err = plan.Run(ctx, target)
		output.PrintLabeled(cmd.ErrOrStderr(), "removed:", plan.Removed.Rights...)
		output.PrintLabeled(cmd.ErrOrStderr(), "note:", plan.Removed.Notes...)
		if err != nil {
			err = fmt.Errorf("%w\n%d of %s done; run the command again for the rest", err, r.Done, phrase.Count(len(plan.Steps), "step"))
		} else {
			f.noteOtherRights(cmd, target, rights.DeleteUser, plan.DeletedUsers)
		}
		output.PrintLabeled(cmd.ErrOrStderr(), "warning:", plan.Skipped[warned:]...) // Only a seed's run knows the timestamps of its records.
	}
	return errors.Join(f.Printf(cmd, r, "%s", phrase.If(err == nil, f.summary(plan))), err)
}

// plan returns a validated plan.
func (f *applyFlags) plan(cmd *cobra.Command, target apply.Target, file *apply.File) (*apply.Plan, error) {
	explain := f.WatchCluster(cmd.Context())
	plan, err := apply.NewPlan(cmd.Context(), target, file, f.Options)
	err = explain(err)
	f.WarnIfStale(cmd, target.Registry)
	hasPlan := err == nil || incomplete.IsPartial(err)
	if hasPlan && f.check && !plan.Differs() {
		plan.Steps = plan.Steps[:0]
	}
	if incomplete.IsPartial(err) && (f.check || f.dryRun) {
		return nil, errors.Join(err, f.showUnchecked(cmd, plan))
	}
	if err == nil && !f.check { // A check needs neither secrets nor the right to change anything.
		err = plan.Validate(cmd.Context(), target)
	}
	if err != nil {
		return nil, fmt.Errorf("%w\nnothing was changed", err)
	}
	return plan, nil
}

func (f *applyFlags) questionAbout(cmd *cobra.Command, target apply.Target, file *apply.File, plan *apply.Plan) cmdline.Question {
	q := cmdline.Question{IsNeedless: f.dryRun || len(plan.Risks()) == 0, Basis: plan.Basis()}
	for _, s := range plan.Steps {
		q.Effects = append(q.Effects, slices.Concat(s.Risks, s.Notes)...)
	}
	q.Show = func() error {
		f.show(cmd, target, file, plan)
		if f.check && plan.Differs() {
			return errors.New("the cluster differs from the file")
		}
		return nil
	}
	return q
}

func (f *applyFlags) show(cmd *cobra.Command, target apply.Target, file *apply.File, plan *apply.Plan) {
	if !f.JSON {
		printPlan(cmd.OutOrStdout(), plan)
	}
	output.PrintLabeled(cmd.ErrOrStderr(), "warning:", plan.Skipped...)
	if file.IsIncomplete {
		cmd.PrintErrln("warning: the file is from an export that was incomplete")
	}
	for _, path := range plan.UnreadFiles {
		cmd.PrintErrf("note: skipped %s, because its name does not end in .yaml, .yml or .json\n", phrase.Printable(path))
	}
	f.noteOtherRights(cmd, target, rights.AddUser, plan.CreatedUsers) // Before the run, these are not the rights that the file adds.
}

// noteOtherRights prints what gives users rights apart from the steps that create or delete them.
func (f *applyFlags) noteOtherRights(cmd *cobra.Command, target apply.Target, task rights.Task, users []string) {
	if len(users) == 0 {
		return
	}
	output.PrintLabeled(cmd.ErrOrStderr(), "note:", rights.Read(cmd.Context(), target.Admin, f.Caller).Notes(task, users...)...)
}

// showUnchecked prints the plan for a cluster without a controller, which can neither validate it nor confirm that it is complete.
func (f *applyFlags) showUnchecked(cmd *cobra.Command, plan *apply.Plan) error {
	return f.Print(cmd.OutOrStdout(), result{Plan: plan}, func(out io.Writer) error {
		printPlan(out, plan)
		return nil
	})
}

func printPlan(out io.Writer, plan *apply.Plan) {
	for _, s := range plan.Steps {
		for _, change := range s.Changes {
			fmt.Fprintln(out, change)
		}
	}
}

func (f *applyFlags) summary(plan *apply.Plan) string {
	switch {
	case len(plan.Steps)+len(plan.Skipped) == 0:
		return "the cluster matches the file\n"
	case f.dryRun:
		return "dry run: nothing was changed\n"
	}
	return "done" + phrase.If(len(plan.Skipped) > 0, ", apart from the warnings") + "\n"
}
