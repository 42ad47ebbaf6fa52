package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/model"
)

func newClusterMaintenanceCmd(f *clientFlags) *cobra.Command {
	var last time.Duration
	var end bool
	cmd := f.ofNode(&cobra.Command{
		Use:   "maintenance NODE",
		Short: "Put a node in maintenance mode for planned downtime",
		Long: `Put a node in maintenance mode for planned downtime. During that time its replicas are not rebuilt on other nodes, which otherwise
happens after replica.replacement.delay.ms. cluster status shows nodes in maintenance.`,
		Example: "  barnabas cluster maintenance 3 --for 2h\n  barnabas cluster maintenance 3 --end",
	}, func(cmd *cobra.Command, id model.NodeID) error {
		if end == (last != 0) || last < 0 {
			return usage("want one of --for, such as --for 2h, and --end")
		}
		return f.maintain(cmd, id, last)
	})
	ageVar(cmd.Flags(), &last, "for", 0, "duration of the maintenance")
	cmd.Flags().BoolVar(&end, "end", false, "end the maintenance early")
	return cmd
}

// maintain puts a node in maintenance mode, or takes it out if the duration is zero.
func (f *clientFlags) maintain(cmd *cobra.Command, id model.NodeID, last time.Duration) error {
	report := struct {
		Node  model.NodeID `json:"node"`
		Until *time.Time   `json:"until"` // nil if it is over
	}{Node: id}
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		now := time.Now()
		nodes, err := health.Nodes(ctx, m, now)
		if err != nil {
			return err
		}
		known := false
		var list []string
		for _, n := range nodes {
			switch {
			case n.ID == id && last > 0:
				n.Maintenance = new(now.Add(last).UTC().Truncate(time.Second))
				report.Until = n.Maintenance
			case n.ID == id:
				n.Maintenance = nil
			}
			known = known || n.ID == id
			if n.Maintenance != nil { // Expired entries are dropped.
				list = append(list, fmt.Sprintf("%d:%d", n.ID, n.Maintenance.UnixMilli()))
			}
		}
		if !known {
			return noNode(id, nodes)
		}
		a := &alteration{set: []keyValue{{health.Maintenance, strings.Join(list, ",")}}}
		if len(list) == 0 {
			a = &alteration{unset: []string{health.Maintenance}}
		}
		return alterConfig(ctx, m, resource{kindBroker, ""}, a)
	})
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), report, func(out io.Writer) error {
		text := "node %d is no longer in maintenance\n"
		if last > 0 {
			text = "node %d is in maintenance for " + span(last) + "\n"
		}
		_, err := fmt.Fprintf(out, text, id)
		return err
	})
}

// span formats a duration compactly in hours and minutes.
func span(d time.Duration) string {
	text := strings.TrimSuffix(max(d, time.Minute).Round(time.Minute).String(), "0s")
	if hours, ok := strings.CutSuffix(text, "h0m"); ok {
		return hours + "h"
	}
	return text
}

// noNode returns an error for an unknown node id that lists the existing nodes.
func noNode(id model.NodeID, nodes []*health.Node) error {
	var names []string
	for _, n := range nodes {
		names = append(names, strconv.Itoa(int(n.ID)))
	}
	return fmt.Errorf("the cluster has no node %d: it has %s", id, strings.Join(names, ", "))
}
