package moves

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
)

// Flags are those of a command that plans reassignments and executes them.
type Flags struct {
	Throttle    Throttle
	DryRun, Yes bool
}

// Add registers the flags.
func (f *Flags) Add(cmd *cobra.Command) {
	f.Throttle.Add(cmd)
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "only show what would be done")
	cmdline.AddYesFlag(cmd, &f.Yes)
}

// QuestionAbout returns the question before a plan, which is needed if the plan lowers a replication factor.
func QuestionAbout(plan reassign.Plan) cmdline.Question {
	q := cmdline.About(reassign.ReplicationEffects(plan.Moves)...)
	q.Basis = q.Basis.And(plan.Basis())
	return q
}

// Run makes a plan, executes it and prints its moves. It asks for confirmation first if the plan lowers a
// replication factor.
func (f *Flags) Run(cmd *cobra.Command, connection *connect.Flags, makePlan func(context.Context, *admin.Client) (reassign.Plan, error)) error {
	plan, err := cmdline.Ask(cmd, f.Yes || f.DryRun, func() (reassign.Plan, cmdline.Question, error) {
		plan, err := connect.Query(cmd.Context(), connection, connect.RetryConnected, makePlan)
		q := QuestionAbout(plan)
		q.Show = func() error { return connect.ReportGaps(cmd.ErrOrStderr(), plan.Gaps) }
		return plan, q, err
	})
	if err == nil && !f.DryRun {
		err = connection.WithSession(cmd.Context(), func(a *admin.Client) error {
			return reassign.Execute(cmd.Context(), a, plan, Options(cmd, connection, f.Throttle))
		})
	}
	if err != nil {
		return err
	}
	moves := []reassign.PlannedMove{}
	for _, m := range plan.Moves {
		moves = append(moves, reassign.PlannedMove{Topic: m.Topic, Partition: m.Index, From: m.From, To: m.Replicas, Bytes: plan.SizeOf(m)})
	}
	report := map[string]any{"moves": moves, "dryRun": f.DryRun}
	if len(moves) == 0 {
		return connection.Printf(cmd, report, "the partitions already have these replicas\n")
	}
	return connection.Print(cmd.OutOrStdout(), report, func(out io.Writer) error {
		return output.WriteRows(out, "TOPIC\tPARTITION\tFROM\tTO\tBYTES", moves, func(w io.Writer, m reassign.PlannedMove) {
			fmt.Fprintf(w, "%s\t%d\t%v\t%v\t%s\n", m.Topic, m.Partition, m.From, m.To, output.Size(m.Bytes))
		})
	})
}
