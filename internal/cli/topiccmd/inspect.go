package topiccmd

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/model"
)

// NewOffset returns the offset command, which mirrors the kpax command of that name.
func NewOffset() *cobra.Command {
	f := new(connect.Flags)
	var group string
	var earliest, latest bool
	cmd := f.TopicCommand(&cobra.Command{
		Use:   "offset TOPIC",
		Short: "Print an offset for each partition of a topic",
		Long:  "Print an offset for each partition of a topic, as partition:offset: the earliest, the latest, or a group's committed offset.",
		Example: `  barnabas offset letters --latest
  barnabas offset letters --group readers`,
	}, func(cmd *cobra.Command, topic string) error {
		positions := 0
		for _, set := range []bool{earliest, latest, group != ""} {
			if set {
				positions++
			}
		}
		if positions != 1 {
			return usage.Errorf("want one of --earliest, --latest and --group")
		}
		return f.WithCluster(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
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
					continue // The group has no committed offset for this partition.
				}
				found[p.Index] = o
				if !f.JSON {
					fmt.Fprintf(cmd.OutOrStdout(), "%d:%d\n", p.Index, o)
				}
			}
			if f.JSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(found)
			}
			return nil
		})
	})
	f.Add(cmd)
	cmd.Flags().BoolVar(&earliest, "earliest", false, "print the earliest offset")
	cmd.Flags().BoolVar(&latest, "latest", false, "print the latest offset, which follows the last record")
	cmd.Flags().StringVarP(&group, "group", "g", "", "print the committed offset of this group")
	cmdline.CompleteFlag(cmd, "group", f.CompleteGroups)
	return cmd
}

// NewMeta returns the meta command, which mirrors the kpax command of that name.
func NewMeta() *cobra.Command {
	f := new(connect.Flags)
	cmd := &cobra.Command{
		Use:   "meta [TOPIC...]",
		Short: "Print cluster and topic metadata",
		Long:  "Print the metadata that brokers return to clients, as JSON with Kafka's field names, for the named topics or for all.",
		Example: `  barnabas meta letters
  barnabas meta | jq .Brokers`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			return f.WithCluster(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
				if len(topics) == 0 {
					topics = nil // Nil selects all topics.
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
	f.Add(cmd)
	cmd.ValidArgsFunction = f.CompleteTopics
	return cmd
}
