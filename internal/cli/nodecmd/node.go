// Package nodecmd implements the node command.
package nodecmd

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/nodestatus"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// New returns the node command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:     "node",
		Short:   "Inspect the brokers of a cluster",
		Example: `  barnabas node status`,
	})
	f.Add(cmd)
	cmd.AddCommand(newNodeStatusCmd(f), newNodeReadyCmd(f))
	return cmd
}

func newNodeStatusCmd(f *connect.Flags) *cobra.Command {
	var top int
	cmd := &cobra.Command{
		Use:         "status [ID]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show each broker's partitions, disks, connections and largest topics",
		Long: `Show the partitions, data directories, disks and largest topics of each broker, or of the broker with the given id. The command
uses the Kafka protocol, and shows connections only if it can reach the broker's /metrics. With http.tls, it uses --ca and --cert
for that. The largest topics count the replicas on the brokers that have responded.

RETENTION is log.retention.disk.percent: above this disk usage, the oldest segments are deleted.`,
		Example: "  barnabas node status\n  barnabas node status 1 --top 3 --json",
		Args:    cmdline.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error {
			var only *model.NodeID
			if len(a) == 1 {
				n, err := strconv.ParseInt(a[0], 10, 32)
				if err != nil {
					return misuse.Errorf("broker %q: want a node id", a[0])
				}
				id := model.NodeID(n)
				only = &id
			}
			return runStatus(cmd, f, only, top)
		},
		ValidArgsFunction: f.CompleteFirst(lookup.BrokerIDs),
	}
	cmd.Flags().IntVar(&top, "top", 10, "number of largest topics to show")
	return cmd
}

func runStatus(cmd *cobra.Command, f *connect.Flags, only *model.NodeID, top int) error {
	read := func(ctx context.Context, a *admin.Client) (*nodestatus.Cluster, error) {
		status, err := nodestatus.Reader{Conn: f.Conn}.Collect(ctx, a, only)
		if err != nil {
			return nil, err
		}
		status.Topics = status.Topics[:min(max(top, 0), len(status.Topics))]
		return &status, status.Gaps()
	}
	return connect.Reading[*nodestatus.Cluster]{Read: read, Show: printCluster, Notes: metricsNotes, Retries: connect.RetryFailover}.Run(cmd, f)
}

func metricsNotes(c *nodestatus.Cluster) (notes []string) {
	for _, n := range c.Nodes {
		if n.MetricsErr != nil {
			notes = append(notes, fmt.Sprintf("note: cannot count the connections of node %d: %s", n.ID, phrase.Printable(n.MetricsErr.Error())))
		}
	}
	return notes
}

func printCluster(out io.Writer, c *nodestatus.Cluster) error {
	controller := "unknown"
	if c.Controller != model.NoNode {
		controller = fmt.Sprint(c.Controller)
	}
	fmt.Fprintf(out, "cluster %s, %s, controller %s\n", c.Cluster, c.CountNodes(), controller)
	for _, n := range c.Down {
		fmt.Fprintf(out, "\nnode %d%s is down: %s\n", n.ID, phrase.If(n.Address != "", " at "+n.Address), phrase.Count(n.Partitions, "partition"))
	}
	for _, n := range c.Nodes {
		if err := printNode(out, n); err != nil {
			return err
		}
	}
	return output.WriteSection(out, "TOPIC\tREPLICAS\tBYTES", c.Topics, func(w io.Writer, t nodestatus.TopicSize) {
		size := phrase.If(t.Unmeasured > 0, "at least ") + units.FormatBytes(float64(t.Bytes))
		fmt.Fprintf(w, "%s\t%d\t%s\n", t.Topic, t.Replicas+t.Unmeasured, size)
	})
}

func printNode(out io.Writer, n *nodestatus.Node) error {
	size := "size unknown"
	if n.Bytes >= 0 {
		size = units.FormatBytes(float64(n.Bytes))
	}
	heading := fmt.Sprintf("node %d at %s: %s, leaders %d, offline %s, under-replicated %s; %s", n.ID, n.Address,
		phrase.Count(n.Partitions, "partition"), n.Leads, output.Number(n.Offline), output.Number(n.UnderReplicated), size)
	if n.Connections != nil {
		heading += "; " + phrase.Count(*n.Connections, "connection")
	}
	fmt.Fprintf(out, "\n%s\n", output.Wrap(heading, "  ", output.Width(out)))

	if len(n.Directories) == 0 {
		return nil
	}
	return output.WriteRows(out, "DIRECTORY\tPARTITIONS\tBYTES\tDISK\tFREE\tUSED\tRETENTION", n.Directories, func(w io.Writer, d nodestatus.Directory) {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", d.Path, d.Partitions, units.FormatBytes(float64(d.Bytes)), diskColumns(&d, n.HasSettings()))
	})
}

// diskColumns returns the DISK, FREE, USED and RETENTION cells of a directory.
func diskColumns(d *nodestatus.Directory, hasSettings bool) string {
	disk := "-\t-\t-"
	if used, ok := d.Usage(); ok {
		disk = fmt.Sprintf("%s\t%s\t%.0f%%", units.FormatBytes(float64(d.DiskBytes)), units.FormatBytes(float64(d.DiskFreeBytes)), used)
	}
	retention := "off"
	if !hasSettings {
		retention = "-"
	}
	if d.RetentionPercent != nil {
		retention = fmt.Sprintf("%d%%", *d.RetentionPercent)
	}
	if d.Cordoned {
		retention += ", cordoned"
	}
	if d.Full {
		retention += "\tfull: rejecting writes"
	}
	if d.Err != "" {
		retention += "\t" + d.Err
	}
	return disk + "\t" + retention
}
