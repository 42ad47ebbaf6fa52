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
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
)

func newClusterStatusCmd(f *connect.Flags) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:     "status",
		Aliases: []string{"info"},
		Short:   "Show the nodes, the metadata quorum and any problems",
		Long: `Show the nodes, the metadata quorum, and offline or under-replicated partitions.

VOTE is "leads" for the active controller, "yes" for the other voters, and "-" for observers. A majority of voters must be up. LAG
is the number of metadata records that the node has not replicated yet. BEHIND is the number of the node's replicas that are not
in the ISR.

With chain replication, SOLO, HEAD, MIDDLE and TAIL count the partitions in which the node has that role. A replica is solo while
no other replica is in sync. ROLE appears if the cluster has controller-only nodes.

With --wait, the command returns as soon as the cluster is healthy, or fails after that time. Use it between the nodes of a
rolling restart.`,
		Example: "  barnabas cluster status\n  barnabas cluster status --wait 2m",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return runStatus(cmd, f, wait, wait != 0) },
	}
	cmdline.DurationVar(cmd.Flags(), &wait, "wait", 0, "how long to wait for the cluster to become healthy")
	return cmd
}

func newClusterHealthCmd(f *connect.Flags) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:     "health",
		Short:   "Show the cluster's status, and fail if it has problems",
		Long:    `Print the same report as "cluster status". Exit code 1 if a node is down, a partition is offline or under-replicated, or a disk needs attention.`,
		Example: "  barnabas cluster health\n  barnabas cluster health --wait 2m",
		Args:    cmdline.Args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return runStatus(cmd, f, wait, true) },
	}
	cmdline.DurationVar(cmd.Flags(), &wait, "wait", 0, "how long to wait for the cluster to become healthy")
	for _, name := range []string{"exit-when-healthy", "e"} { // rpk waits without a limit.
		cmdline.HiddenSwitch(cmd.Flags(), name, func() { wait = cmp.Or(wait, 365*24*time.Hour) })
	}
	return cmd
}

// pollInterval is the polling interval of --wait.
const pollInterval = 500 * time.Millisecond

// runStatus prints the cluster's health, after waiting for it to be healthy. With mustBeHealthy, problems are an error.
func runStatus(cmd *cobra.Command, f *connect.Flags, wait time.Duration, mustBeHealthy bool) error {
	until := time.Now().Add(wait)
	for {
		var h *health.Cluster
		err := f.WithCluster(cmd.Context(), func(ctx context.Context, m *cluster.Map) (err error) {
			h, err = health.Examine(ctx, m, time.Now())
			return err
		})
		healthy := err == nil && len(h.Problems) == 0
		switch {
		case !healthy && time.Now().Add(pollInterval).Before(until):
		case err != nil:
			return err
		default:
			if err := f.Print(cmd.OutOrStdout(), h, func(out io.Writer) error { return printHealth(out, h) }); err != nil || healthy || !mustBeHealthy {
				return err
			}
			return errors.New("cluster is not healthy" + phrase.If(wait != 0, " after "+wait.String()))
		}
		select {
		case <-time.After(pollInterval):
		case <-cmd.Context().Done():
			return cmd.Context().Err()
		}
	}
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
	w := output.NewTable(out)
	roles := ""
	if slices.ContainsFunc(h.Nodes, func(n *health.Node) bool { return n.Chains != nil }) {
		roles = "\tSOLO\tHEAD\tMIDDLE\tTAIL"
	}
	chained := roles != ""
	if len(h.Controllers) > 0 {
		roles += "\tROLE"
	}
	fmt.Fprintln(w, "NODE\tADDRESS\tRACK\tSTATE\tVOTE\tLAG\tLEADS\tCOPIES\tBEHIND"+roles)
	for _, n := range slices.Concat(h.Controllers, h.Nodes) {
		state, vote, lag := n.State(time.Now()), "-", "-"
		if n.Votes {
			vote = "yes"
		}
		if n.ID == h.Controller {
			vote = "leads"
		}
		if !controlled && !n.Fenced {
			state = "not known"
		}
		if n.Lag != nil {
			lag = strconv.FormatInt(*n.Lag, 10)
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d", n.ID, n.Address, cmp.Or(n.Rack, "-"), state, vote, lag, n.Leads, n.Copies, n.Behind)
		if c := cmp.Or(n.Chains, &health.Roles{}); chained {
			fmt.Fprintf(w, "\t%d\t%d\t%d\t%d", c.Solo, c.Head, c.Middle, c.Tail)
		}
		if len(h.Controllers) > 0 {
			fmt.Fprintf(w, "\t%s", cmp.Or(n.Role, "broker"))
		}
		fmt.Fprintln(w)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := printRemoteStorage(out, h.TieredNodes()); err != nil {
		return err
	}
	if err := printElections(out, h); err != nil {
		return err
	}
	verdict := "all is well"
	if len(h.Problems) > 0 {
		verdict = strings.Join(h.Problems, "; ")
	}
	_, err := fmt.Fprintf(out, "\n%s, %d moving: %s\n", phrase.Count(h.Partitions, "partition"), h.Moving, verdict)
	return err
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
	fmt.Fprintln(out)
	w := output.NewTable(out)
	fmt.Fprintln(w, "PARTITION\tELECTED\tREASON")
	for _, e := range slices.Concat(h.Elections[:waiting], h.Elections[max(elected, len(h.Elections)-maxRows+waiting):]) {
		leader := "none"
		if e.Leader != model.NoNode {
			leader = fmt.Sprint(e.Leader)
		}
		fmt.Fprintf(w, "%s-%d\t%s\t%s\n", e.Topic, e.Partition, leader, e.Reason)
	}
	if err := w.Flush(); err != nil {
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
	if len(nodes) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	w := output.NewTable(out)
	fmt.Fprintln(w, "NODE\tTIERED REPLICAS\tUPLOADED\tPENDING\tUPLOAD LAG\tREQUESTS\tFAILED")
	for _, n := range nodes {
		r := n.RemoteStorage
		fmt.Fprintf(w, "%d\t%d\t%s\t%s\t%s\t%d\t%d\n", n.ID, r.Partitions, units.FormatBytes(float64(r.RemoteBytes)), units.FormatBytes(float64(r.PendingBytes)),
			r.UploadLag(), r.Requests, r.FailedRequests)
	}
	return w.Flush()
}
