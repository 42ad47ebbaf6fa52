package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/finding"
	"github.com/barnabas-log/barnabas/internal/private/healthcheck"
)

const allowDemotedUsage = "do not fail for demoted nodes that can still replicate"

func newClusterStatusCmd(f *connect.Flags) *cobra.Command {
	var wait time.Duration
	var allowsDemoted bool
	cmd := &cobra.Command{
		Use:         "status",
		Annotations: cmdline.Declare(cmdline.Reads),
		Aliases:     []string{"info"},
		Short:       "Show the nodes, the metadata quorum and any problems",
		Long: `Show the nodes, the metadata quorum, and all findings, the worst first, each with its remedy and runbook. The last lines say
which loss of a node or rack the cluster would survive, and what is moving.

QUORUM is "leader" for the active controller, and otherwise "voter" or "observer". A majority of voters must be up. LAG is the
number of metadata records that the node has not replicated yet. OUT OF SYNC is the number of the node's replicas that are not in
the ISR. Without an active controller, it is unknown. In JSON, the controller and such counts are then -1, and "votes" and "fenced"
may be wrongly false.

With chain replication, SOLO, HEAD, MIDDLE and TAIL count the partitions in which the node has that role. A replica is solo while
no other replica is in sync. ROLE appears if the cluster has controller-only nodes.

With --wait, the command returns as soon as the cluster is healthy, or fails after that time. Use it between the nodes of a
rolling restart. Even without --wait, it fails if the given addresses, or those that a node is to join, lead to separate clusters.`,
		Example: "  barnabas cluster status\n  barnabas cluster status --wait 2m",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runStatus(cmd, f, wait, judgeHealth(wait != 0, allowsDemoted))
		},
	}
	cmd.Flags().BoolVar(&allowsDemoted, "allow-demoted", false, allowDemotedUsage)
	cmdline.DurationVar(cmd.Flags(), &wait, "wait", 0, "how long to wait for the cluster to become healthy")
	return cmd
}

func newClusterHealthCmd(f *connect.Flags) *cobra.Command {
	var wait time.Duration
	var without []string
	var allowsDemoted bool
	cmd := &cobra.Command{
		Use:         "health",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show the cluster's status, and fail if it has problems",
		Long: `Print the same report as "cluster status". Exit code 1 if a node is down or demoted, a partition is offline or under-replicated,
a move is stalled, or a disk has failed or is full. Other findings, such as an almost full disk, do not change the exit code.

With --without, report only whether those nodes and racks can be stopped now. Exit code 1 if that would stop the metadata quorum,
or writes with acks=all to any partition. If a rack's name is also a node's id, write rack:NAME or node:ID.`,
		Example: "  barnabas cluster health\n  barnabas cluster health --wait 2m\n  barnabas cluster health --without eu-west-1a --wait 10m",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case !cmd.Flags().Changed("without"):
				return runStatus(cmd, f, wait, judgeHealth(true, allowsDemoted))
			case len(without) == 0: // A script has passed an empty variable.
				return misuse.Errorf("--without: want a node id or a rack")
			}
			return runStatus(cmd, f, wait, judgeWithout(without))
		},
	}
	cmdline.DurationVar(cmd.Flags(), &wait, "wait", 0, "how long to wait for the cluster to become healthy")
	cmd.Flags().StringSliceVar(&without, "without", nil, "check whether this `NODE|RACK` can be stopped now; several are checked together")
	cmd.Flags().BoolVar(&allowsDemoted, "allow-demoted", false, allowDemotedUsage)
	cmd.MarkFlagsMutuallyExclusive("without", "allow-demoted")
	for _, name := range []string{"exit-when-healthy", "e"} { // rpk waits without a limit.
		cmdline.HiddenSwitch(cmd.Flags(), name, func() { wait = cmp.Or(wait, 365*24*time.Hour) })
	}
	return cmd
}

// pollInterval is the polling interval of --wait.
const pollInterval = 500 * time.Millisecond

// verdict is what a command makes of a health report.
type verdict struct {
	result  any // For --json.
	print   func(io.Writer) error
	failure string // "" if the command succeeds.
	advice  string // It follows the failure.
	// lacksController says that there is no active controller, and that print does not show which nodes are at fault.
	lacksController bool
}

// judge returns an error only if waiting cannot help.
type judge func(*health.Cluster) (verdict, error)

// judgeHealth returns a judge that prints the whole report. With mustBeHealthy, problems are a failure.
func judgeHealth(mustBeHealthy, allowsDemoted bool) judge {
	return func(h *health.Cluster) (verdict, error) {
		v := verdict{result: h, print: func(out io.Writer) error { return printHealth(out, h) }}
		if onlyDemotions := h.IsHealthyButForDemotions(); mustBeHealthy && len(h.Problems) > 0 && !(allowsDemoted && onlyDemotions) {
			v.failure, v.advice = "cluster is not healthy", phrase.If(onlyDemotions, "; to restart other nodes beside a demoted one, use --allow-demoted")
		}
		return v, nil
	}
}

// runStatus prints a verdict on the cluster, after waiting for one that is not a failure.
func runStatus(cmd *cobra.Command, f *connect.Flags, wait time.Duration, decide judge) error {
	f.ReportsOnNodes = true
	until := time.Now().Add(wait)
	for {
		h, reachesNoNode, err := examine(cmd.Context(), f)
		var v verdict
		if err == nil {
			if v, err = decide(h); err != nil {
				return err
			}
			if h.Texts(healthcheck.SplitCluster) != nil { // No verdict on one of the clusters answers the user's question.
				v.failure, v.advice = "the nodes form separate clusters", ""
			}
		}
		switch {
		case (err != nil || v.failure != "") && time.Now().Add(pollInterval).Before(until):
		case err != nil:
			return err
		default:
			if reachesNoNode {
				cmdline.Warn(cmd, `no node responds at the address that it advertises (advertised.listeners): see "barnabas doctor"`)
			}
			if err := f.Print(cmd.OutOrStdout(), v.result, v.print); err != nil || v.failure == "" {
				return err
			}
			failure := errors.New(v.failure + phrase.If(wait != 0, " after "+wait.String()) + v.advice)
			if v.lacksController {
				return f.NameSilentNodes(cmd.Context(), failure)
			}
			return failure
		}
		if !backoff.Sleep(cmd.Context(), pollInterval) {
			return cmd.Context().Err()
		}
	}
}

// examine returns the health report. If it reaches no node, the advertised addresses are at fault, because a bootstrap address has
// responded. Any single node may be dead instead.
func examine(ctx context.Context, f *connect.Flags) (_ *health.Cluster, reachesNoNode bool, _ error) {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	m := f.Open()
	defer m.Close()

	var bootstrap health.Bootstrap
	var asking sync.WaitGroup
	asking.Go(func() { bootstrap = health.AskBootstrap(ctx, f.Brokers, f.Conn) })
	taken, err := snapshot.Take(ctx, m, health.Needs())
	asking.Wait()
	if err = cmp.Or(err, taken.TopicSettingsErr); err != nil {
		return nil, false, err
	}

	h := health.Assess(ctx, m, taken, time.Now())
	h.CompareBootstrap(bootstrap)
	return h, len(taken.LogDirs.Of) == 0 && taken.LogDirs.Err() != nil, nil
}

// printHealth prints what cluster status found.
func printHealth(out io.Writer, h *health.Cluster) error {
	controller, controlled := "no controller", h.Controller >= 0
	if controlled {
		controller = fmt.Sprintf("controller %d", h.Controller)
	}
	secured := ""
	if h.IsSecured() {
		secured = ", secured"
	}
	fmt.Fprintf(out, "cluster %s, %s, %s%s\n\n", h.ID, phrase.Count(len(h.Nodes)+len(h.Controllers), "node"), controller, secured)
	roles := ""
	if slices.ContainsFunc(h.Nodes, func(n *health.Node) bool { return n.Chains != nil }) {
		roles = "\tSOLO\tHEAD\tMIDDLE\tTAIL"
	}
	chained := roles != ""
	if len(h.Controllers) > 0 {
		roles += "\tROLE"
	}
	head := "NODE\tADDRESS\tRACK\tSTATE\tQUORUM\tLAG\tLEADERS\tREPLICAS\tOUT OF SYNC" + roles
	err := output.WriteRows(out, head, slices.Concat(h.Controllers, h.Nodes), func(w io.Writer, n *health.Node) {
		state, quorum, lag := n.State(time.Now()), "-", "-"
		if controlled || n.Votes { // Only the active controller knows all voters.
			quorum = quorumRole(n.ID == h.Controller, n.Votes)
		}
		if !controlled && !n.Fenced {
			state = "unknown"
		}
		if n.Lag != nil {
			lag = strconv.FormatInt(*n.Lag, 10)
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%d\t%d\t%s", n.ID, n.Address, cmp.Or(n.Rack, "-"), state, quorum, lag,
			n.Leads, n.Copies, output.Number(n.Behind))
		if c := cmp.Or(n.Chains, &metadata.Roles{}); chained {
			fmt.Fprintf(w, "\t%d\t%d\t%d\t%d", c.Solo, c.Head, c.Middle, c.Tail)
		}
		if len(h.Controllers) > 0 {
			fmt.Fprintf(w, "\t%s", cmp.Or(n.Role, "broker"))
		}
		fmt.Fprintln(w)
	})
	if err != nil {
		return err
	}
	if err := printRemoteStorage(out, h.TieredNodes()); err != nil {
		return err
	}
	moving := phrase.If(h.Moving >= 0, fmt.Sprintf(", %d moving", h.Moving))
	fmt.Fprintf(out, "\n%s%s: %s\n", phrase.Count(h.Partitions, "partition"), moving, h.Verdict())
	printFindings(out, h.Findings)
	return errors.Join(printGoals(out, h), printElections(out, h))
}

func printFindings(out io.Writer, findings []finding.Finding) {
	const indent = "         "
	for _, f := range findings {
		severity := f.Severity.String()
		label := strings.ToUpper(severity[:1]) + severity[1:] + ":"
		fmt.Fprintf(out, "%-*s%s\n", len(indent), label, output.Wrap(f.Evidence, indent, output.TextWidth(out)))
		output.PrintRemedy(out, indent, f.Fix, f.Command, f.Runbook)
	}
}

// printGoals prints what the cluster would survive, and the moves in progress.
func printGoals(out io.Writer, h *health.Cluster) error {
	b := cmp.Or(h.Balancer, new(health.Balancer))
	for _, line := range []string{h.DescribeSurvival(), h.MixedVersions(), phrase.If(len(h.Nodes) > 1, b.Advice()), b.Activity()} {
		if line == "" {
			continue
		}
		if _, err := fmt.Fprintln(out, output.Wrap(line, "", output.TextWidth(out))); err != nil {
			return err
		}
	}
	const maxRows = 10
	moves := slices.Clone(b.Moves)
	slices.SortStableFunc(moves, func(x, y planner.Progress) int { return cmp.Compare(y.StalledSeconds/60, x.StalledSeconds/60) })
	return output.WriteSection(out, "PARTITION\tREASON\tMOVE\tLEFT\tRATE", moves[:min(len(moves), maxRows)], func(w io.Writer, m planner.Progress) {
		rate := units.FormatBytes(float64(m.BytesPerSecond)) + "/s"
		if m.IsStalled() {
			rate = "stalled for " + phrase.Duration(time.Duration(m.StalledSeconds)*time.Second)
		}
		fmt.Fprintf(w, "%s-%d\t%s\t%s\t%s\t%s\n", m.Topic, m.Partition, m.Reason, health.DescribeMove(m), units.FormatBytes(float64(m.BytesLeft)), rate)
	})
}

// printElections explains what partitions wait for, and how to end the wait. While the cluster has problems, it adds recent elections.
func printElections(out io.Writer, h *health.Cluster) error {
	if len(h.Elections) == 0 || len(h.Problems) == 0 {
		return nil
	}
	const maxRows = 10
	elected := slices.IndexFunc(h.Elections, func(e health.Election) bool { return !e.Waiting })
	if elected < 0 {
		elected = len(h.Elections)
	}
	waiting := min(elected, maxRows)
	shown := slices.Concat(h.Elections[:waiting], h.Elections[max(elected, len(h.Elections)-maxRows+waiting):])
	err := output.WriteSection(out, "PARTITION\tELECTED\tREASON", shown, func(w io.Writer, e health.Election) {
		fmt.Fprintf(w, "%s-%d\t%s\t%s\n", e.Topic, e.Partition, output.Leader(e.Leader), e.Reason)
	})
	if err != nil {
		return err
	}
	for _, e := range h.Elections[:waiting] {
		if e.Remedy != "" {
			fmt.Fprintf(out, "To end the wait of %s-%d: %s\n", e.Topic, e.Partition, e.Remedy)
		}
	}
	return nil
}

func printRemoteStorage(out io.Writer, nodes []*health.Node) error {
	return output.WriteSection(out, "NODE\tTIERED REPLICAS\tUPLOADED\tPENDING\tUPLOAD LAG\tREQUESTS\tFAILED", nodes, func(w io.Writer, n *health.Node) {
		r := n.RemoteStorage
		fmt.Fprintf(w, "%d\t%d\t%s\t%s\t%s\t%d\t%d\n", n.ID, r.Partitions, units.FormatBytes(float64(r.RemoteBytes)), units.FormatBytes(float64(r.PendingBytes)),
			r.UploadLag(), r.Requests, r.FailedRequests)
	})
}
