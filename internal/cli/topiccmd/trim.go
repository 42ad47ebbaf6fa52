package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/typedtime"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

type trimFlags struct {
	*connect.Flags
	partitions []int32
	offset     int64
	time       string
	all, yes   bool
}

func newTopicTrimCmd(client *connect.Flags) *cobra.Command {
	f := &trimFlags{Flags: client}
	cmd := f.TopicCommand(&cobra.Command{
		Use:         "trim NAME",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Delete a topic's oldest records",
		Long: `Delete records from the start of a topic: those before an offset, those before a time, or all. Consumers stop seeing them
immediately; disk space is freed when whole segments are deleted. On a terminal the command asks first.

To delete old records continuously, set retention.ms or retention.bytes with "barnabas topic alter".`,
		Example: `  barnabas topic trim letters --before-time -720h
  barnabas topic trim letters --partition 0 --before-offset 1200
  barnabas topic trim letters --all --yes`,
	}, func(cmd *cobra.Command, name string) error { return f.run(cmd, name) })
	flags := cmd.Flags()
	flags.Int32SliceVar(&f.partitions, "partition", nil, "trim only the partition with this `number`; may be repeated")
	flags.Int64Var(&f.offset, "before-offset", -1, "delete the records before this offset")
	flags.StringVar(&f.time, "before-time", "", "delete the records before the first one at or after this time: "+cmdline.TimeFormats)
	flags.BoolVar(&f.all, "all", false, "delete all current records")
	cmdline.AddYesFlag(cmd, &f.yes)
	cmdline.CompleteFlag(cmd, "partition", f.CompletePartitions)
	return cmd
}

// trimmed is the result of trimming one partition.
type trimmed struct {
	Partition int32        `json:"partition"`
	Start     model.Offset `json:"startOffset"`
	Err       string       `json:"error,omitempty"`
	isUnknown bool         // The leader has not responded, so it may have deleted the records.
}

func (f *trimFlags) run(cmd *cobra.Command, topic string) error {
	byTime := cmd.Flags().Changed("before-time")
	switch {
	case cmdline.CountGiven(cmd.Flags().Changed("before-offset"), byTime, f.all) != 1:
		return misuse.Errorf("want one of --before-offset, --before-time and --all")
	case byTime && f.time == "":
		return misuse.Errorf("--before-time is empty: want a time")
	case !f.all && !byTime && f.offset < 0:
		return misuse.Errorf("--before-offset %d: want 0 or more", f.offset)
	}
	trim := consequences.Trim{Topic: topic}
	if byTime {
		var err error
		if trim.Time, err = parseTrimTime(f.time, time.Now()); err != nil {
			return misuse.Errorf("--before-time %q: %w", f.time, err)
		}
	}

	plan, err := cmdline.Ask(cmd, f.yes, func() (trimPlan, cmdline.Question, error) { return f.prepare(cmd.Context(), trim) })
	if err != nil {
		return err
	}
	var done []trimmed
	if len(plan.Before) > 0 {
		done, err = connect.Query(cmd.Context(), f.Flags, connect.RetryFailover, func(ctx context.Context, a *admin.Client) ([]trimmed, error) {
			return deleteRecords(ctx, a, topic, plan.Before)
		})
		if err != nil {
			return err
		}
	}
	return f.report(cmd, topic, append(done, plan.tooShort...))
}

// trimPlan has the offsets that the question names, so that records which arrive during the prompt are kept.
type trimPlan struct {
	consequences.Trim
	tooShort []trimmed
}

func (f *trimFlags) prepare(ctx context.Context, trim consequences.Trim) (trimPlan, cmdline.Question, error) {
	plan := trimPlan{Trim: trim}
	err := f.Call(ctx, connect.RetryFailover, func(ctx context.Context, a *admin.Client) (err error) {
		if plan.Before, err = f.trimOffsets(ctx, a, trim.Topic, trim.Time); err == nil && !f.all && f.time == "" {
			plan.tooShort = dropShortPartitions(ctx, a, plan.Trim)
		}
		return err
	})
	if err != nil || len(plan.Before) == 0 {
		return plan, cmdline.Question{IsNeedless: true}, err
	}
	report := f.Assess(ctx, plan.Trim)
	return plan, cmdline.Question{Effects: report.All(), Basis: report.Basis}, nil
}

// clockAllowance is how far ahead the clock of a script's machine may be, if the script passes its current time.
const clockAllowance = time.Minute

// parseTrimTime rejects a time in the future, which would delete all records. Most likely, its year or its zone is wrong.
func parseTrimTime(text string, now time.Time) (time.Time, error) {
	at, err := typedtime.ParseTimestamp(text, now)
	if err == nil && at.After(now.Add(clockAllowance)) {
		return time.Time{}, fmt.Errorf("%s is in the future: correct the date or the zone, or use --all to delete all records", typedtime.Format(at))
	}
	return at, err
}

// report prints the results, and fails if a partition was not trimmed.
func (f *trimFlags) report(cmd *cobra.Command, topic string, done []trimmed) error {
	slices.SortFunc(done, func(a, b trimmed) int { return cmp.Compare(a.Partition, b.Partition) })
	err := f.Print(cmd.OutOrStdout(), map[string]any{"topic": topic, "partitions": done}, func(out io.Writer) error { return showTrimmed(out, done) })
	if failed := slices.DeleteFunc(done, func(d trimmed) bool { return d.Err == "" }); len(failed) > 0 {
		return errors.Join(err, fmt.Errorf("%s of %s not trimmed", phrase.Count(len(failed), "partition"), topic))
	}
	return err
}

// dropShortPartitions removes from trim the partitions that end before their offset, and returns their results. Otherwise such a
// partition could reach the offset during the prompt, and lose records that the warning has not counted.
func dropShortPartitions(ctx context.Context, a *admin.Client, trim consequences.Trim) (dropped []trimmed) {
	parts := lookup.Partitions(trim.Topic, slices.Sorted(maps.Keys(trim.Before)))
	// The warning names a partition whose end is unknown.
	ends, _ := snapshot.Prompt(a).ListOffsets(ctx, admin.OffsetQuery{Timestamp: lookup.Latest}, parts...)
	for p, end := range ends {
		if end < trim.Before[p.Index] {
			delete(trim.Before, p.Index)
			why := fmt.Sprintf("%v: the partition ends at offset %d", wire.OffsetOutOfRange, end)
			dropped = append(dropped, trimmed{Partition: p.Index, Start: model.NoOffset, Err: why})
		}
	}
	return dropped
}

// trimOffsets returns, for each partition, the offset before which records are to be deleted.
func (f *trimFlags) trimOffsets(ctx context.Context, a *admin.Client, topic string, at time.Time) (map[int32]model.Offset, error) {
	t, err := a.Cluster().Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	parts, err := lookup.SelectPartitions(t, f.partitions)
	if err != nil {
		return nil, err
	}
	switch {
	case f.all: // Resolve the end offsets now, so that records appended during the prompt are kept.
		return byIndex(lookup.OffsetsAt(ctx, a, lookup.Partitions(topic, parts), lookup.Latest, consume.ReadUncommitted))
	case f.time != "":
		return byIndex(lookup.OffsetsOrEnd(ctx, a, lookup.Partitions(topic, parts), at.UnixMilli(), consume.ReadUncommitted))
	}
	out := make(map[int32]model.Offset, len(parts))
	for _, p := range parts {
		out[p] = model.Offset(f.offset)
	}
	return out, nil
}

// byIndex keys the offsets of one topic by partition index.
func byIndex(found lookup.Offsets, err error) (map[int32]model.Offset, error) {
	out := make(map[int32]model.Offset, len(found))
	for p, o := range found {
		out[p.Index] = o
	}
	return out, err
}

// deleteRecords deletes the records before the offsets and returns a result per partition.
func deleteRecords(ctx context.Context, a *admin.Client, topic string, before map[int32]model.Offset) ([]trimmed, error) {
	limits := make(map[model.Partition]model.Offset, len(before))
	for p, o := range before {
		limits[model.Partition{Topic: topic, Index: p}] = o
	}
	starts, err := a.DeleteRecords(ctx, limits)
	failures, isByPartition := errors.AsType[admin.Errors](err)
	if err != nil && !isByPartition {
		return nil, adminerr.Cause(err)
	}
	rejected := map[string]*admin.Error{}
	for _, e := range failures {
		rejected[e.Of] = e
	}

	var done []trimmed
	for _, p := range slices.Sorted(maps.Keys(before)) {
		at := model.Partition{Topic: topic, Index: p}
		switch e := rejected[at.String()]; {
		case e == nil:
			done = append(done, trimmed{Partition: p, Start: starts[at]})
		case incomplete.IsOutage(e):
			done = append(done, trimmed{Partition: p, Start: model.NoOffset, Err: incomplete.Because(e).Error(), isUnknown: true})
		default:
			done = append(done, trimmed{Partition: p, Start: model.NoOffset, Err: e.Err.Error()})
		}
	}
	return done, nil
}

func showTrimmed(out io.Writer, done []trimmed) error {
	return output.WriteRows(out, "PARTITION\tSTART OFFSET\tERROR", done, func(w io.Writer, d trimmed) {
		start := output.OrDash(phrase.If(!d.isUnknown, fmt.Sprint(d.Start)))
		fmt.Fprintf(w, "%d\t%s\t%s\n", d.Partition, start, d.Err)
	})
}
