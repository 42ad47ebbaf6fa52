package dafkacmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

type dafkaStatusFlags struct {
	dafkaFlags
	wait time.Duration
	json bool
}

func newDafkaStatusCmd() *cobra.Command {
	f := new(dafkaStatusFlags)
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the nodes of the mesh and the lag of its stores",
		Long: `Show the nodes of the mesh and their roles, and for each partition the number of published records and the lag of each store. The
command joins the mesh and listens briefly. Roles are inferred from the nodes' subscriptions.`,
		Example: `  barnabas dafka status
  barnabas dafka status --wait 5s --json | jq .partitions`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.addNode(cmd)
	cmdline.DurationVar(cmd.Flags(), &f.wait, "wait", 2500*time.Millisecond, "how long to listen")
	cmd.Flags().BoolVar(&f.json, "json", false, "print JSON")
	return cmd
}

func (f *dafkaStatusFlags) run(cmd *cobra.Command) error {
	c, err := f.loadNode(cmd)
	if err != nil {
		return err
	}
	o, err := dafka.Observe(c, f.log(cmd, false))
	if err != nil {
		return err
	}
	backoff.Sleep(cmd.Context(), f.wait)
	nodes, partitions, towers := o.Nodes(), o.Partitions(), o.Stats().Towers
	if err := errors.Join(cmd.Context().Err(), o.Close(context.Background())); err != nil {
		return err
	}
	if len(nodes) == 0 && towers == 0 {
		return fmt.Errorf("no nodes found through %s: is a tower running there?", strings.Join(c.Beacon.Pub, ", "))
	}
	if f.json {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"nodes": emptyIfNil(nodes), "partitions": emptyIfNil(partitions)})
	}
	if len(nodes) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "found a tower but no other node")
		return nil
	}
	return showMesh(cmd.OutOrStdout(), nodes, partitions)
}

// emptyIfNil replaces a nil list with an empty one, so that JSON shows [] instead of null.
func emptyIfNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func showMesh(to io.Writer, nodes []dafka.NodeInfo, partitions []dafka.PartitionInfo) error {
	w := output.NewTable(to)
	fmt.Fprintln(w, "ROLE\tADDRESS\tENDPOINT\tTOPICS")
	for _, n := range nodes {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", n.Role, n.Address, n.Endpoint, strings.Join(quotedIfEmpty(n.Topics), " "))
	}
	if err := w.Flush(); err != nil || len(partitions) == 0 {
		return err
	}
	fmt.Fprintln(to)
	w = output.NewTable(to)
	fmt.Fprintln(w, "TOPIC\tPRODUCER\tLIVE\tPUBLISHED\tSTORE\tSTORED\tLAG")
	for i := range partitions {
		showPartition(w, &partitions[i])
	}
	return w.Flush()
}

// showPartition writes a line for each store that has the partition.
func showPartition(w io.Writer, p *dafka.PartitionInfo) {
	live := map[bool]string{true: "yes", false: "no"}[p.Live]
	if len(p.Stored) == 0 {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t-\t-\t-\n", p.Topic, p.Producer, live, p.Published)
	}
	for _, store := range slices.Sorted(maps.Keys(p.Stored)) {
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%d\t%d\n", p.Topic, p.Producer, live, p.Published, store, p.Stored[store], p.Lag(store))
	}
}

func quotedIfEmpty(topics []string) []string {
	out := slices.Clone(topics)
	for i, t := range out {
		if t == "" {
			out[i] = `""`
		}
	}
	return out
}
