package connect

import (
	"context"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// TopicCommand sets up cmd to take one topic as its only argument.
func (f *Flags) TopicCommand(cmd *cobra.Command, run func(cmd *cobra.Command, topic string) error) *cobra.Command {
	cmd.Args = cmdline.Args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = f.CompleteTopics
	cmd.RunE = func(cmd *cobra.Command, a []string) error { return run(cmd, a[0]) }
	cmdline.ArgumentFlag(cmd, "topic", "t")
	return cmd
}

// TopicsCommand sets up cmd to take topics as its arguments.
func (f *Flags) TopicsCommand(cmd *cobra.Command, run func(cmd *cobra.Command, topics []string) error) *cobra.Command {
	cmd.Args = cmdline.Args(cobra.MinimumNArgs(1))
	cmd.ValidArgsFunction = f.CompleteMoreTopics
	cmd.RunE = run
	cmdline.ArgumentFlag(cmd, "topic", "t")
	return cmd
}

// CompleteMoreTopics completes each argument of a command as a topic.
func (f *Flags) CompleteMoreTopics(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
	return f.CompleteTopics(cmd, nil, word)
}

// NodeCommand sets up cmd to take one node ID as its only argument.
func (f *Flags) NodeCommand(cmd *cobra.Command, run func(cmd *cobra.Command, id model.NodeID) error) *cobra.Command {
	cmd.Args = cmdline.Args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = f.CompleteFirst(lookup.BrokerIDs)
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		n, err := strconv.ParseInt(a[0], 10, 32)
		if err != nil || n < 0 {
			return misuse.Errorf("node %q: want a node id, as shown by cluster status", a[0])
		}
		return run(cmd, model.NodeID(n))
	}
	return cmd
}

// GroupCommand sets up cmd to take one group as its only argument.
func (f *Flags) GroupCommand(cmd *cobra.Command, run func(cmd *cobra.Command, group string) error) *cobra.Command {
	cmd.Args = cmdline.Args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = f.CompleteGroups
	cmd.RunE = func(cmd *cobra.Command, a []string) error { return run(cmd, a[0]) }
	cmdline.ArgumentFlag(cmd, "group")
	return cmd
}

// ExpandTopics expands patterns to the matching topics. Plain names are kept even if the topic does not exist. A pattern
// matches no topic that the cluster itself uses, which includes that of the schema registry.
func (f *Flags) ExpandTopics(ctx context.Context, words []string) (names []string, err error) {
	if _, err := ParsePatterns(words); err != nil {
		return nil, err
	}

	var topics []string
	if slices.ContainsFunc(words, IsPattern) {
		err = f.Call(ctx, RetryFailover, func(ctx context.Context, a *admin.Client) error {
			all, err := lookup.AllTopics(ctx, a)
			for _, t := range all {
				if !t.Internal && t.Name != metadata.SchemasTopic {
					topics = append(topics, t.Name)
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for _, w := range words {
		if !IsPattern(w) {
			names = append(names, w)
			continue
		}
		before := len(names)
		for _, t := range topics {
			if matches(w, t) {
				names = append(names, t)
			}
		}
		if len(names) == before {
			return nil, noTopicMatches(w)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
