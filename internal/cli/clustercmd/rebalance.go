package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
)

// rebalanceFlags are the flags of "cluster rebalance".
type rebalanceFlags struct {
	*connect.Flags
	yes, dryRun, cancel bool
	pause, resume       bool
	throttle            moves.Throttle
	traffic, wait       time.Duration
}

func newClusterRebalanceCmd(f *connect.Flags) *cobra.Command {
	r := &rebalanceFlags{Flags: f}
	cmd := &cobra.Command{
		Use:         "rebalance",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Balance replicas, disk usage, leaders and traffic",
		Long: `Balance replicas, disk usage, leaders and traffic across the nodes that are up and their log directories, moving as few replicas
as possible. The command shows its plan, and asks first on a terminal. Unlike the controller's balancer, it also moves replicas
that were assigned explicitly, and it works with Kafka.

Traffic is estimated from the timestamps of recently written records that are still retained. Nodes swap busy partitions for quiet
ones if that keeps disk usage balanced.

The command waits until all reassignments are complete. If it is interrupted, run it again to resume. --cancel cancels all
reassignments in progress, including those started by other tools, and removes their throttle. That stops the command or console
that started them, and ends unfinished drains. The controller's balancer starts its own moves again, unless you --pause it first.

With --pause and --wait, the command returns once no replica is moving, as a backup requires, or fails after that time.`,
		Example: "  barnabas cluster rebalance --dry-run\n  barnabas cluster rebalance --yes\n  barnabas cluster rebalance --pause",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case cmd.Flags().Changed("wait") && (!r.pause || r.wait <= 0):
				return misuse.Errorf("--wait needs --pause and a positive duration")
			case r.pause || r.resume:
				return r.setPaused(cmd)
			case r.cancel:
				return cancelReassignments(cmd, f)
			}
			return r.run(cmd)
		},
	}
	r.throttle.Add(cmd)
	flags := cmd.Flags()
	cmdline.DurationVar(flags, &r.traffic, "traffic", 15*time.Minute, "time window for measuring traffic; 0 ignores traffic")
	cmdline.AddYesFlag(cmd, &r.yes)
	flags.BoolVar(&r.dryRun, "dry-run", false, "only show what would be done")
	flags.BoolVar(&r.cancel, "cancel", false, "cancel the reassignments in progress")
	flags.BoolVar(&r.pause, "pause", false, "keep the controller's balancer from starting moves, including repairs")
	cmdline.DurationVar(flags, &r.wait, "wait", 0, "with --pause, how long to wait for the moves in progress to end")
	flags.BoolVar(&r.resume, "resume", false, "end a pause of the controller's balancer")
	for _, other := range []string{"resume", "cancel", "dry-run"} {
		cmd.MarkFlagsMutuallyExclusive("pause", other)
	}
	cmd.MarkFlagsMutuallyExclusive("resume", "cancel")
	cmd.MarkFlagsMutuallyExclusive("resume", "dry-run")
	return cmd
}

func (f *rebalanceFlags) run(cmd *cobra.Command) error {
	plan, err := cmdline.Ask(cmd, f.yes, func() (*reassign.RebalancePlan, cmdline.Question, error) { return f.prepare(cmd) })
	if err != nil || f.dryRun || plan.IsBalanced() && !f.JSON {
		return err
	}
	return f.WithSession(cmd.Context(), func(a *admin.Client) error {
		if err := reassign.Rebalance(cmd.Context(), a, plan, moves.Options(cmd, f.Flags, f.throttle)); err != nil {
			return err
		}
		return f.Printf(cmd, plan, "done\n")
	})
}

func (f *rebalanceFlags) prepare(cmd *cobra.Command) (*reassign.RebalancePlan, cmdline.Question, error) {
	plan, err := connect.Query(cmd.Context(), f.Flags, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*reassign.RebalancePlan, error) {
		return reassign.PlanRebalance(ctx, a, f.traffic)
	})
	if err = cmp.Or(err, cmd.Context().Err()); err != nil {
		return nil, cmdline.Question{}, err
	}
	text := fmt.Sprintf("Create %s, %s, and change the leader of %s?",
		phrase.Count(plan.NewReplicas, "replica"), bytesToMove(plan), phrase.Count(plan.NewLeaders, "partition"))
	show := func() error { return f.show(cmd, plan) }
	return plan, cmdline.Question{Show: show, Text: text, IsNeedless: f.dryRun || plan.IsBalanced(), Basis: plan.Basis}, nil
}

func (f *rebalanceFlags) show(cmd *cobra.Command, plan *reassign.RebalancePlan) error {
	if err := connect.ReportGaps(cmd.ErrOrStderr(), plan.Gaps); err != nil {
		return err
	}
	if plan.TrafficUnknown {
		cmd.PrintErrln("the traffic of some partitions is unknown: they are treated as idle")
	}
	for _, blocked := range plan.Blocked {
		cmd.PrintErrln(phrase.Printable(blocked))
	}
	if f.JSON && !f.dryRun {
		return nil
	}
	return f.Print(cmd.OutOrStdout(), plan, func(out io.Writer) error { return printPlan(out, plan) })
}

func (f *rebalanceFlags) setPaused(cmd *cobra.Command) error {
	err := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error { return reassign.SetPaused(ctx, a, f.pause) })
	if err != nil {
		return err
	}
	if f.wait > 0 {
		return f.awaitIdle(cmd)
	}
	if f.pause {
		return f.Printf(cmd, map[string]bool{"paused": true}, "the balancer is paused and rebuilds no replicas; moves in progress continue\n")
	}
	return f.Printf(cmd, map[string]bool{"paused": false}, "the balancer is running\n")
}

func (f *rebalanceFlags) awaitIdle(cmd *cobra.Command) error {
	return f.WithSession(cmd.Context(), func(a *admin.Client) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), f.wait)
		defer cancel()
		if err := reassign.AwaitIdle(ctx, a); err != nil {
			return fmt.Errorf("%w; the balancer stays paused: wait again, or end the pause with --resume", err)
		}
		return f.Printf(cmd, map[string]bool{"paused": true}, "the balancer is paused and rebuilds no replicas; no replica is moving\n")
	})
}

func cancelReassignments(cmd *cobra.Command, f *connect.Flags) error {
	canceled, err := connect.Query(cmd.Context(), f, connect.RetryConnected, reassign.Cancel)
	if err != nil {
		return err
	}
	for _, id := range canceled.Drains {
		cmd.PrintErrf("ended the drain of node %d, which keeps its remaining replicas and can get new ones\n", id)
	}
	count := canceled.Partitions
	return f.Printf(cmd, map[string]int{"cancelled": count}, "canceled the reassignment of %s\n", phrase.Count(count, "partition"))
}

func printPlan(out io.Writer, r *reassign.RebalancePlan) error {
	if r.IsBalanced() {
		_, err := fmt.Fprintln(out, "the cluster is balanced"+phrase.If(len(r.Blocked) > 0, " as far as possible"))
		return err
	}
	err := output.WriteRows(out, "NODE\tRACK\tREPLICAS\t\tLEADERS\t\tBYTES\t", r.Nodes, func(w io.Writer, n *reassign.NodeLoad) {
		fmt.Fprintf(w, "%d\t%s\t%d\t→ %d\t%d\t→ %d\t%s\t→ %s\n", n.Node, cmp.Or(n.Rack, "-"), n.Before.Replicas, n.After.Replicas,
			n.Before.Leaders, n.After.Leaders, output.Size(n.Before.Bytes), output.Size(n.After.Bytes))
	})
	if err != nil {
		return err
	}
	if err := printTraffic(out, r); err != nil {
		return err
	}
	dirChanges := phrase.If(r.DirChanges > 0, fmt.Sprintf(" and %d to move between log directories", r.DirChanges))
	_, err = fmt.Fprintf(out, "\n%s to create%s, %s; %s to change leader; %d already moving\n",
		phrase.Plural(int64(r.NewReplicas), "replica", "replicas"), dirChanges, bytesToMove(r), phrase.Count(r.NewLeaders, "partition"), r.Moving)
	return err
}

func bytesToMove(r *reassign.RebalancePlan) string {
	if r.Bytes < 0 {
		return "size unknown"
	}
	return output.Size(r.Bytes)
}

// printTraffic prints traffic, if there is any, in a separate table. A combined table would be too wide.
func printTraffic(out io.Writer, r *reassign.RebalancePlan) error {
	if !slices.ContainsFunc(r.Nodes, func(n *reassign.NodeLoad) bool { return n.Before.Traffic > 0 || n.Before.LeaderTraffic > 0 }) {
		return nil
	}
	return output.WriteSection(out, "NODE\tWRITTEN/S\t\tAS LEADER\t", r.Nodes, func(w io.Writer, n *reassign.NodeLoad) {
		fmt.Fprintf(w, "%d\t%s\t→ %s\t%s\t→ %s\n", n.Node, output.Size(n.Before.Traffic), output.Size(n.After.Traffic),
			output.Size(n.Before.LeaderTraffic), output.Size(n.After.LeaderTraffic))
	})
}
