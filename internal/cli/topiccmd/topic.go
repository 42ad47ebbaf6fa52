// Package topiccmd implements the topic, offset and meta commands.
//
// Its tests are in internal/cli.
package topiccmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
)

// New returns the topic command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "topic",
		Short: "Create, list, describe, alter, trim and delete topics",
		Example: `  barnabas topic create letters -p 12
  barnabas topic describe letters`,
	})
	f.Add(cmd)
	cmd.AddCommand(newTopicCreateCmd(f), newTopicListCmd(f), newTopicDescribeCmd(f), newTopicAlterCmd(f),
		newTopicAddPartitionsCmd(f), newTopicSetReplicationFactorCmd(f), newTopicTrimCmd(f), newTopicDeleteCmd(f),
		newTopicUndeleteCmd(f), newTopicPurgeCmd(f))
	return cmd
}

func newTopicListCmd(f *connect.Flags) *cobra.Command {
	var internal, deleted bool
	cmd := &cobra.Command{
		Use:         "list [PATTERN…]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Aliases:     []string{"ls"},
		Short:       "List topics",
		Long:        "List all topics, or those that match one of the patterns. A pattern has *, ? or [a-z]; quote it for the shell.",
		Example:     "  barnabas topic list\n  barnabas topic list 'orders.*'\n  barnabas topic list --internal --json",
		Args:        cmdline.Args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, words []string) error {
			patterns, err := connect.ParsePatterns(words)
			if err != nil {
				return err
			}
			if deleted {
				return listDeletedTopics(cmd, f, patterns)
			}
			return listTopics(cmd.Context(), f, cmd.OutOrStdout(), patterns, internal)
		},
	}
	cmd.ValidArgsFunction = f.CompleteMoreTopics
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "list the deleted topics that can be undeleted")
	cmdline.Alias(cmd.Flags(), "internal", "i")
	cmdline.HiddenSwitch(cmd.Flags(), "exclude-internal", func() { internal = false })
	return cmd
}

// topicLine is one topic in lists.
type topicLine struct {
	Name       string `json:"topic"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Internal   bool   `json:"internal"`
}

func listTopics(ctx context.Context, f *connect.Flags, out io.Writer, patterns connect.Patterns, internal bool) error {
	lines := []topicLine{}
	err := f.Call(ctx, connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
		topics, err := lookup.AllTopics(ctx, a)
		lookup.OmitAdding(ctx, a, topics)
		for _, t := range topics {
			isNamed := slices.Contains(patterns, t.Name)
			if t.Internal && !internal && !isNamed {
				continue
			}
			if !patterns.Selects(t.Name) {
				continue
			}
			l := topicLine{Name: t.Name, ID: t.ID.String(), Partitions: len(t.Partitions), Internal: t.Internal}
			if len(t.Partitions) > 0 {
				l.Replicas = len(t.Partitions[0].Replicas)
			}
			lines = append(lines, l)
		}
		return err
	})
	if err != nil {
		return err
	}
	if f.JSON {
		return json.NewEncoder(out).Encode(lines)
	}
	return output.WriteRows(out, "TOPIC\tPARTITIONS\tREPLICAS", lines, func(w io.Writer, l topicLine) {
		fmt.Fprintf(w, "%s\t%d\t%d\n", l.Name, l.Partitions, l.Replicas)
	})
}
