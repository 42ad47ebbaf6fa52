package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
)

func newGroupLagCmd(f *clientFlags) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "lag {GROUP | --all}",
		Short: "Show the consumer lag of one group or all groups",
		Long: `Show the consumer lag of a group per partition or, with --all, of all groups per topic, largest first. The broker's /metrics also
report the lag, in records and in seconds.`,
		Example: "  barnabas group lag payments --json\n  barnabas group lag --all",
		Args: func(cmd *cobra.Command, a []string) error {
			if all {
				return args(cobra.ExactArgs(0))(cmd, a)
			}
			return args(cobra.ExactArgs(1))(cmd, a)
		},
		RunE: func(cmd *cobra.Command, a []string) error {
			if all {
				return f.allLags(cmd)
			}
			return f.groupLag(cmd, a[0])
		},
		ValidArgsFunction: f.completeGroups,
	}
	cmd.Flags().BoolVar(&all, "all", false, "all groups")
	return cmd
}

func (f *clientFlags) groupLag(cmd *cobra.Command, group string) error {
	return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		offsets, err := groupOffsets(ctx, m, group)
		if err == nil && len(offsets) == 0 { // There may be no such group.
			_, err = describeGroup(ctx, m, group)
		}
		if err != nil {
			return err
		}
		return f.print(cmd.OutOrStdout(), offsets, func(out io.Writer) error { return showOffsets(out, offsets) })
	})
}

// topicLag is a group's consumer lag in one topic.
type topicLag struct {
	Group      string `json:"group"`
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"` // With a commit.
	Lag        int64  `json:"lag"`
}

func (f *clientFlags) allLags(cmd *cobra.Command) error {
	lags := []topicLag{}
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		a := admin.New(m)
		groups, err := a.Groups(ctx)
		if err != nil {
			return first(err)
		}
		commits, err := a.CommitsOf(ctx, groups)
		if err != nil {
			return first(err)
		}
		var offsets []offsetView
		var of []string // The group of each offset.
		for _, g := range groups {
			its := viewsOf(commits[g.Group])
			offsets = append(offsets, its...)
			of = append(of, slices.Repeat([]string{g.Group}, len(its))...)
		}
		if err := withEnds(ctx, m, offsets); err != nil {
			return err
		}
		lags = addUp(of, offsets)
		return nil
	})
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), lags, func(out io.Writer) error {
		return table(out, "GROUP\tTOPIC\tPARTITIONS\tLAG", func(w io.Writer) {
			for _, l := range lags {
				fmt.Fprintf(w, "%s\t%s\t%d\t%d\n", shown(l.Group), l.Topic, l.Partitions, l.Lag)
			}
		})
	})
}

// addUp sums the lag per group and topic. The offsets of each pair must be adjacent.
func addUp(of []string, offsets []offsetView) []topicLag {
	lags := []topicLag{}
	for i, o := range offsets {
		if o.Lag < 0 {
			continue
		}
		if n := len(lags); n == 0 || lags[n-1].Group != of[i] || lags[n-1].Topic != o.Topic {
			lags = append(lags, topicLag{Group: of[i], Topic: o.Topic})
		}
		l := &lags[len(lags)-1]
		l.Partitions++
		l.Lag += o.Lag
	}
	slices.SortStableFunc(lags, func(a, b topicLag) int { return cmp.Compare(b.Lag, a.Lag) })
	return lags
}
