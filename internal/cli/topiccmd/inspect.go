package topiccmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
)

// NewOffset returns the offset command, which mirrors the kpax command of that name.
func NewOffset() *cobra.Command {
	f := new(connect.Flags)
	var group string
	var earliest, latest bool
	cmd := f.TopicCommand(&cobra.Command{
		Use:         "offset TOPIC",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Print an offset for each partition of a topic",
		Long:        "Print an offset for each partition of a topic, as partition:offset: the earliest, the latest, or a group's committed offset.",
		Example: `  barnabas offset letters --latest
  barnabas offset letters --group readers`,
	}, func(cmd *cobra.Command, topic string) error {
		if cmdline.CountGiven(earliest, latest, group != "") != 1 {
			return misuse.Errorf("want one of --earliest, --latest and --group")
		}

		read := func(ctx context.Context, a *admin.Client) (offsetsByIndex, error) {
			t, err := a.Cluster().Topic(ctx, topic)
			switch {
			case err != nil:
				return nil, err
			case earliest:
				return readLogOffsets(ctx, a, t, lookup.Earliest)
			case latest:
				return readLogOffsets(ctx, a, t, lookup.Latest)
			}
			return readCommittedOffsets(ctx, a, t, group)
		}
		return connect.Reading[offsetsByIndex]{Read: read, Show: printOffsets}.Run(cmd, f)
	})
	f.Add(cmd)
	cmd.Flags().BoolVar(&earliest, "earliest", false, "print the earliest offset")
	cmd.Flags().BoolVar(&latest, "latest", false, "print the latest offset, which follows the last record")
	cmd.Flags().StringVarP(&group, "group", "g", "", "print the committed offset of this group")
	cmdline.CompleteFlag(cmd, "group", f.CompleteGroups)
	return cmd
}

// offsetsByIndex has model.NoOffset for a partition whose offset is unknown.
type offsetsByIndex map[int32]model.Offset

func readLogOffsets(ctx context.Context, a *admin.Client, t cluster.Topic, timestamp int64) (offsetsByIndex, error) {
	parts := lookup.Partitions(t.Name, lookup.Indexes(t))
	found, err := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: timestamp}, parts...)
	offsets := offsetsByIndex{}
	for _, p := range parts {
		offsets[p.Index] = offsetOrUnknown(found, p)
	}
	return offsets, incomplete.OfList("the offset", len(found), err)
}

func offsetOrUnknown(found lookup.Offsets, p model.Partition) model.Offset {
	if offset, ok := found[p]; ok {
		return offset
	}
	return model.NoOffset
}

// readCommittedOffsets leaves out the partitions for which the group has no offset.
func readCommittedOffsets(ctx context.Context, a *admin.Client, t cluster.Topic, group string) (offsetsByIndex, error) {
	committed, err := a.Committed(ctx, group, false)
	if incomplete.IsOutage(err) {
		return nil, incomplete.Fail("the offsets", err)
	}
	if err != nil {
		return nil, err
	}

	offsets := offsetsByIndex{}
	for _, p := range t.Partitions {
		if offset, ok := committed[model.Partition{Topic: t.Name, Index: p.Index}]; ok {
			offsets[p.Index] = offset
		}
	}
	return offsets, nil
}

func printOffsets(out io.Writer, offsets offsetsByIndex) error {
	return output.PrintLines(out, slices.Sorted(maps.Keys(offsets)), func(index int32) string {
		return fmt.Sprintf("%d:%s", index, output.Number(offsets[index]))
	})
}

// NewMeta returns the meta command, which mirrors the kpax command of that name.
func NewMeta() *cobra.Command {
	f := new(connect.Flags)
	cmd := &cobra.Command{
		Use:         "meta [TOPIC...]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Print cluster and topic metadata",
		Long:        "Print the metadata that brokers return to clients, as JSON with Kafka's field names, for the named topics or for all.",
		Example: `  barnabas meta letters
  barnabas meta | jq .Brokers`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			return f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
				if len(topics) == 0 {
					topics = nil // Nil selects all topics.
				}
				resp, err := snapshot.MapOf(a.Cluster()).Metadata(ctx, topics, false)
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
