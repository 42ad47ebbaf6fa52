package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/model"
)

func newClusterDemoteCmd(f *connect.Flags) *cobra.Command {
	var end bool
	cmd := f.NodeCommand(&cobra.Command{
		Use:         "demote NODE",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Move leadership off a node, without moving data",
		Long: `Move leadership off a node and take it out of the ISRs, so that no client waits for it. The node keeps its replicas and keeps
replicating. It stays in an ISR that needs it for min.insync.replicas or a failover, and leads a partition if no other replica can.

The controller demotes slow and unreachable nodes by itself. Use this command for a fault that only clients can see. The demotion
lasts until --end, even if the node restarts.`,
		Example: "  barnabas cluster demote 3\n  barnabas cluster demote 3 --end",
	}, func(cmd *cobra.Command, id model.NodeID) error { return demote(cmd, f, id, end) })
	cmd.Flags().BoolVar(&end, "end", false, "let the node rejoin the ISRs and lead again")
	return cmd
}

func demote(cmd *cobra.Command, f *connect.Flags, id model.NodeID, end bool) error {
	change := reassign.Demote
	if end {
		change = reassign.EndDemotion
	}
	n, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (*health.Node, error) { return change(ctx, a, id) })
	if err != nil {
		return err
	}
	report := struct {
		Node      model.NodeID `json:"node"`
		Demoted   bool         `json:"demoted"`
		Leaders   int          `json:"leaders"`
		Replicas  int          `json:"replicas"`
		OutOfSync int          `json:"outOfSync"`
	}{id, !end, n.Leads, n.Copies, n.Behind}
	switch {
	case end:
		return f.Printf(cmd, report, "node %d is not demoted: it may rejoin the ISRs and lead again\n", id)
	case n.Fenced:
		return f.Printf(cmd, report, "node %d is down, and will be demoted when it returns\n", id)
	}
	return f.Printf(cmd, report, "node %d is demoted: it %s\n", id, n.DemotionEffect())
}
