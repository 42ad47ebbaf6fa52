package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
)

func newTopicAlterCmd(f *clientFlags) *cobra.Command {
	var configs, unset []string
	var dryRun, yes bool
	cmd := f.ofTopic(&cobra.Command{
		Use:   "alter NAME",
		Short: "Change a topic's settings",
		Long:  "Change a topic's settings atomically: if one is rejected, none is changed. See also 'config set topic', which can edit lists.",
		Example: `  barnabas topic alter letters -c retention.ms=7d -c cleanup.policy=compact
  barnabas topic alter letters --unset retention.ms`,
	}, func(cmd *cobra.Command, name string) error {
		a := &alteration{unset: unset, dryRun: dryRun}
		var err error
		if a.set, err = parseSettings("--config", configs); err != nil {
			return err
		}
		if a.empty() {
			return usage("nothing to alter: want -c key=value or --unset key")
		}
		return f.alter(cmd, resource{kindTopic, name}, a, yes)
	})
	cmd.Flags().StringArrayVarP(&configs, "config", "c", nil, "topic setting, `key=value`; times and sizes may have units: 7d, 64MiB; may be repeated")
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "`key` of a setting to reset to its default; may be repeated")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check only")
	addYesFlag(cmd, &yes)
	complete(cmd, "config", f.completeTopicConfig)
	complete(cmd, "unset", func(_ *cobra.Command, have []string, _ string) ([]string, cobra.ShellCompDirective) {
		return f.completeKeysOf(resource{kindTopic, strings.Join(have, "")}, "")
	})
	return cmd
}

func newTopicAddPartitionsCmd(f *clientFlags) *cobra.Command {
	var total int32
	var dryRun bool
	cmd := f.ofTopic(&cobra.Command{
		Use:   "add-partitions NAME",
		Short: "Increase the partition count of a topic",
		Long: `Increase the partition count of a topic. Existing records do not move, so new records with the same key may go to a different
partition, which affects consumers that rely on per-key ordering. The partition count cannot be reduced.`,
		Example: "  barnabas topic add-partitions letters -p 12    # 12 in total",
	}, func(cmd *cobra.Command, name string) error {
		if total < 1 {
			return usage("-p %d: want the new total number of partitions", total)
		}
		return f.addPartitions(cmd, name, total, dryRun)
	})
	cmd.Flags().Int32VarP(&total, "partitions", "p", 0, "new total number of partitions")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check only")
	return cmd
}

func (f *clientFlags) addPartitions(cmd *cobra.Command, name string, total int32, dryRun bool) error {
	err := f.administer(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
		add := a.AddPartitions
		if dryRun {
			add = a.CheckPartitions
		}
		return refusedTo("add partitions to "+name, add(ctx, name, total))
	})
	if err != nil {
		return err
	}
	return f.print(cmd.OutOrStdout(), map[string]any{"topic": name, "partitions": total, "dryRun": dryRun}, func(out io.Writer) error {
		has := "has"
		if dryRun {
			has = "would have"
		}
		_, err := fmt.Fprintf(out, "%s %s %s\n", name, has, count(int(total), "partition"))
		return err
	})
}

type trimFlags struct {
	*clientFlags
	partitions []int32
	offset     int64
	time       string
	all, yes   bool
}

func newTopicTrimCmd(client *clientFlags) *cobra.Command {
	f := &trimFlags{clientFlags: client}
	cmd := f.ofTopic(&cobra.Command{
		Use:   "trim NAME",
		Short: "Delete a topic's oldest records",
		Long: `Delete records from the start of a topic: those before an offset, those before a time, or all. Consumers stop seeing them
immediately; disk space is freed when whole segments are deleted. On a terminal the command asks first.`,
		Example: `  barnabas topic trim letters --before-time -720h
  barnabas topic trim letters --partition 0 --before-offset 1200
  barnabas topic trim letters --all --yes`,
	}, func(cmd *cobra.Command, name string) error { return f.run(cmd, name) })
	flags := cmd.Flags()
	flags.Int32SliceVar(&f.partitions, "partition", nil, "trim only the partition with this `number`; may be repeated")
	flags.Int64Var(&f.offset, "before-offset", -1, "delete the records before this offset")
	flags.StringVar(&f.time, "before-time", "", "delete the records before the first one at or after this time: 2006-01-02T15:04:05Z, Unix seconds or milliseconds, or relative such as -90m")
	flags.BoolVar(&f.all, "all", false, "delete all current records")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	complete(cmd, "partition", f.completePartitions)
	return cmd
}

// trimmed is the result of trimming one partition.
type trimmed struct {
	Partition int32        `json:"partition"`
	Start     model.Offset `json:"startOffset"`
	Err       string       `json:"error,omitempty"`
}

func (f *trimFlags) run(cmd *cobra.Command, topic string) error {
	ways := 0
	byTime := cmd.Flags().Changed("before-time")
	for _, set := range []bool{cmd.Flags().Changed("before-offset"), byTime, f.all} {
		if set {
			ways++
		}
	}
	switch {
	case ways != 1:
		return usage("want one of --before-offset, --before-time and --all")
	case byTime && f.time == "":
		return usage("--before-time is empty: want a time")
	case !f.all && !byTime && f.offset < 0:
		return usage("--before-offset %d: want 0 or more", f.offset)
	}
	var before map[int32]model.Offset
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) (err error) {
		before, err = f.limits(ctx, m, topic)
		return err
	})
	if err != nil {
		return err
	}
	if err := confirmDestructive(cmd, f.yes, trimEffect(topic, before)); err != nil {
		return err
	}
	var done []trimmed
	err = f.administer(cmd.Context(), func(ctx context.Context, a *admin.Client) (err error) {
		done, err = deleteRecords(ctx, a, topic, before)
		return err
	})
	if len(done) == 0 {
		return err
	}
	shown := f.print(cmd.OutOrStdout(), map[string]any{"topic": topic, "partitions": done}, func(out io.Writer) error { return showTrimmed(out, done) })
	return errors.Join(shown, err)
}

// limits are the offsets before which each partition is to be trimmed.
func (f *trimFlags) limits(ctx context.Context, m *cluster.Map, topic string) (map[int32]model.Offset, error) {
	t, err := m.Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	parts, err := choosePartitions(t, f.partitions)
	if err != nil {
		return nil, err
	}
	switch {
	case f.all: // Resolve the end offsets now, so that records appended during the prompt are kept.
		return byIndex(offsetsAt(ctx, m, partitionsIn(topic, parts), timeLatest, readUncommitted))
	case f.time != "":
		at, err := parseTime(f.time, time.Now())
		if err != nil {
			return nil, usage("--before-time %q: %w", f.time, err)
		}
		return byIndex(offsetsOrEnd(ctx, m, partitionsIn(topic, parts), at, readUncommitted))
	}
	out := make(map[int32]model.Offset, len(parts))
	for _, p := range parts {
		out[p] = model.Offset(f.offset)
	}
	return out, nil
}

// byIndex keys the offsets of one topic by partition index.
func byIndex(found offsets, err error) (map[int32]model.Offset, error) {
	out := make(map[int32]model.Offset, len(found))
	for p, o := range found {
		out[p.Index] = o
	}
	return out, err
}

func trimEffect(topic string, before map[int32]model.Offset) string {
	var where []string
	for p, o := range before {
		where = append(where, fmt.Sprintf("%d before offset %d", p, o))
	}
	slices.Sort(where)
	return fmt.Sprintf("this deletes records of topic %s: partition %s", topic, abbreviate(where))
}

// deleteRecords deletes the records before the offsets and returns a result per partition.
func deleteRecords(ctx context.Context, a *admin.Client, topic string, before map[int32]model.Offset) ([]trimmed, error) {
	limits := make(map[model.Partition]model.Offset, len(before))
	for p, o := range before {
		limits[model.Partition{Topic: topic, Index: p}] = o
	}
	starts, err := a.DeleteRecords(ctx, limits)
	refused, err := outcomes(err)
	if err != nil {
		return nil, err
	}
	var done []trimmed
	for _, p := range slices.Sorted(maps.Keys(before)) {
		at := model.Partition{Topic: topic, Index: p}
		if err := refused[at.String()]; err != nil {
			done = append(done, trimmed{p, model.NoOffset, err.Error()})
		} else {
			done = append(done, trimmed{p, starts[at], ""})
		}
	}
	if len(refused) > 0 {
		return done, fmt.Errorf("%s of %s not trimmed", count(len(refused), "partition"), topic)
	}
	return done, nil
}

// timeLeft is for requests that carry a timeout: milliseconds until ctx ends.
func timeLeft(ctx context.Context) int32 {
	end, ok := ctx.Deadline()
	if !ok {
		return 30_000
	}
	return int32(max(min(time.Until(end), time.Hour).Milliseconds(), 1))
}

func showTrimmed(out io.Writer, done []trimmed) error {
	w := newColumns(out)
	fmt.Fprintln(w, "PARTITION\tSTART\tERROR")
	for _, d := range done {
		fmt.Fprintf(w, "%d\t%d\t%s\n", d.Partition, d.Start, d.Err)
	}
	return w.Flush()
}
