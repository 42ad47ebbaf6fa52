package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Commands that people know from kpax.

func newOffsetCmd() *cobra.Command {
	f := new(clientFlags)
	var group string
	var earliest, latest bool
	cmd := f.ofTopic(&cobra.Command{
		Use:   "offset TOPIC",
		Short: "Print an offset for each partition of a topic",
		Long:  "Print an offset for each partition of a topic, as partition:offset: the earliest, the latest, or a group's committed offset.",
		Example: `  barnabas offset letters --latest
  barnabas offset letters --group readers`,
	}, func(cmd *cobra.Command, topic string) error {
		places := 0
		for _, set := range []bool{earliest, latest, group != ""} {
			if set {
				places++
			}
		}
		if places != 1 {
			return usage("want one of --earliest, --latest and --group")
		}
		return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			a := admin.New(m)
			t, err := m.Topic(ctx, topic)
			if err != nil {
				return err
			}
			var at map[model.Partition]model.Offset
			switch {
			case earliest:
				at, err = a.Starts(ctx, topic)
			case latest:
				at, err = a.Ends(ctx, topic)
			default:
				at, err = a.Committed(ctx, group, false)
			}
			if err != nil {
				return err
			}
			found := map[int32]model.Offset{}
			for _, p := range t.Partitions {
				o, ok := at[model.Partition{Topic: topic, Index: p.Index}]
				if !ok {
					continue // The group has committed none.
				}
				found[p.Index] = o
				if !f.json {
					fmt.Fprintf(cmd.OutOrStdout(), "%d:%d\n", p.Index, o)
				}
			}
			if f.json {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(found)
			}
			return nil
		})
	})
	f.add(cmd)
	cmd.Flags().BoolVar(&earliest, "earliest", false, "print the earliest offset")
	cmd.Flags().BoolVar(&latest, "latest", false, "print the latest offset, which follows the last record")
	cmd.Flags().StringVarP(&group, "group", "g", "", "print the committed offset of this group")
	complete(cmd, "group", f.completeGroups)
	return cmd
}

func newMetaCmd() *cobra.Command {
	f := new(clientFlags)
	cmd := &cobra.Command{
		Use:   "meta [TOPIC...]",
		Short: "Print cluster and topic metadata",
		Long:  "Print the metadata that brokers return to clients, as JSON with Kafka's field names, for the named topics or for all.",
		Example: `  barnabas meta letters
  barnabas meta | jq .Brokers`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
				if len(topics) == 0 {
					topics = nil // All of them.
				}
				resp, err := m.Metadata(ctx, topics, false)
				if err != nil {
					return err
				}
				enc := json.NewEncoder(cmd.OutOrStdout())
				enc.SetIndent("", "\t")
				return enc.Encode(resp)
			})
		},
	}
	f.add(cmd)
	cmd.ValidArgsFunction = f.completeTopics
	return cmd
}

func newCoordCmd() *cobra.Command {
	f := new(clientFlags)
	cmd := f.ofGroup(&cobra.Command{
		Use:     "coord GROUP",
		Short:   "Print which broker coordinates a group",
		Long:    "Print which broker coordinates a group: its id and address.",
		Example: "  barnabas coord readers",
	}, func(cmd *cobra.Command, group string) error {
		return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			req := wire.NewFindCoordinatorRequest()
			req.KeyType, req.CoordinatorKey = int8(cluster.OfGroup), group // The single-key form works with all brokers.
			return cluster.Retry(ctx, func() error {
				c, err := ask[*wire.FindCoordinatorResponse](ctx, m, wire.UpTo{Request: req, Version: 3})
				if err != nil {
					return err
				}
				if err := refusal(c.ErrorCode, c.ErrorMessage); err != nil {
					return err
				}
				address := net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port)))
				if f.json {
					return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"node": c.NodeID, "address": address})
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), c.NodeID, address)
				return err
			})
		})
	})
	f.add(cmd)
	return cmd
}
