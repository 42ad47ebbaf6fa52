package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/bom"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// resetFlags select a group's new offsets.
type resetFlags struct {
	*clientFlags
	topics             []string
	earliest, latest   bool
	offset, shift      int64
	time, file         string
	dryRun, yes        bool
	offsetSet, shifted bool
}

func newGroupResetCmd(client *clientFlags) *cobra.Command {
	f := &resetFlags{clientFlags: client}
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP",
		Short: "Reset the committed offsets of a group",
		Long: `Reset the committed offsets of a group. The group must be empty: stop its consumers first.

Without --topic, this applies to all topics for which the group has offsets. An out-of-range offset is clamped to the start or end
of the partition.`,
		Example: `  barnabas group reset-offsets payments --to-earliest --dry-run
  barnabas group reset-offsets payments --topic orders --to-time 2026-11-20T08:00:00Z
  barnabas group reset-offsets payments --shift-by -100
  barnabas group reset-offsets payments --from-file offsets.csv    # topic,partition,offset`,
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.topics, "topic", nil, "reset only this topic, even if the group has no offsets for it yet; may be repeated")
	flags.BoolVar(&f.earliest, "to-earliest", false, "reset to the earliest offset")
	flags.BoolVar(&f.latest, "to-latest", false, "reset to the latest offset")
	flags.Int64Var(&f.offset, "to-offset", 0, "reset to this offset")
	flags.StringVar(&f.time, "to-time", "", "reset to the first record at or after this time: 2006-01-02T15:04:05Z, Unix seconds or milliseconds, or relative such as -90m or -7d")
	flags.Int64Var(&f.shift, "shift-by", 0, "shift by this many offsets, backward if negative")
	flags.StringVar(&f.file, "from-file", "", "read the offsets from a file with lines topic,partition,offset; - is standard input")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	complete(cmd, "topic", f.completeTopics)
	return f.ofGroup(cmd, func(cmd *cobra.Command, group string) error {
		f.offsetSet, f.shifted = cmd.Flags().Changed("to-offset"), cmd.Flags().Changed("shift-by")
		if err := f.check(); err != nil {
			return err
		}
		return f.reset(cmd, group)
	})
}

// check requires exactly one reset target.
func (f *resetFlags) check() error {
	n := 0
	for _, set := range []bool{f.earliest, f.latest, f.offsetSet, f.shifted, f.time != "", f.file != ""} {
		if set {
			n++
		}
	}
	if n != 1 {
		return usage("missing target: want one of --to-earliest, --to-latest, --to-offset, --to-time, --shift-by, --from-file")
	}
	return nil
}

func (f *resetFlags) reset(cmd *cobra.Command, group string) error {
	return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		to, err := f.targets(ctx, m, group, cmd.InOrStdin())
		if err != nil {
			return err
		}
		if len(to) == 0 {
			return fmt.Errorf("group %s has no offsets: name its topics with --topic", group)
		}
		show := func(out io.Writer) error { return showOffsets(out, to) }
		if f.dryRun {
			return f.print(cmd.OutOrStdout(), to, show)
		}
		if err := confirm(cmd, f.yes, fmt.Sprintf("Set %d offsets of group %s?", len(to), group)); err != nil {
			return err
		}
		err = commitOffsets(ctx, m, group, to)
		if errors.Is(err, wire.UnknownMemberID) || errors.Is(err, wire.IllegalGeneration) {
			return fmt.Errorf("group %s has active members: stop its consumers first: %w", group, err)
		}
		if err != nil {
			return fmt.Errorf("group %s: %w", group, err)
		}
		return f.print(cmd.OutOrStdout(), to, show)
	})
}

// targets are the offsets that the group is to have.
func (f *resetFlags) targets(ctx context.Context, m *cluster.Map, group string, stdin io.Reader) ([]offsetView, error) {
	if f.file != "" {
		return f.fromFile(ctx, m, group, stdin)
	}
	now, err := f.current(ctx, m, group)
	if err != nil {
		return nil, err
	}
	return now, f.move(ctx, m, now)
}

// current returns the committed offsets, with -1 for partitions of --topic that have none.
func (f *resetFlags) current(ctx context.Context, m *cluster.Map, group string) ([]offsetView, error) {
	has, err := groupOffsets(ctx, m, group)
	if err != nil || len(f.topics) == 0 {
		return has, err
	}
	known := map[model.Partition]offsetView{}
	for _, o := range has {
		known[model.Partition{Topic: o.Topic, Index: o.Partition}] = o
	}
	var out []offsetView
	learnTopics(ctx, m, f.topics)
	for _, topic := range f.topics {
		t, err := m.Topic(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, p := range indexesOf(t) {
			o, ok := known[model.Partition{Topic: topic, Index: p}]
			if !ok {
				o = offsetView{Topic: topic, Partition: p, Offset: -1}
			}
			out = append(out, o)
		}
	}
	return out, withEnds(ctx, m, out)
}

// move sets the offsets, clamped to each partition's range.
func (f *resetFlags) move(ctx context.Context, m *cluster.Map, views []offsetView) error {
	parts := partitionsOfViews(views)
	starts, err := offsetsAt(ctx, m, parts, timeEarliest, readUncommitted)
	if err != nil {
		return err
	}
	var since offsets
	if f.time != "" {
		ts, err := parseTime(f.time, time.Now())
		if err != nil {
			return usage("--to-time %q: %w", f.time, err)
		}
		if since, err = offsetsAt(ctx, m, parts, ts, readUncommitted); err != nil {
			return err
		}
	}
	for i, p := range parts {
		o, start := &views[i], int64(starts[p])
		want := o.Offset
		switch {
		case f.earliest:
			want = start
		case f.latest:
			want = o.End
		case f.offsetSet:
			want = f.offset
		case f.shifted:
			want = max(o.Offset, start) + f.shift
		case f.time != "":
			if want = int64(since[p]); want < 0 {
				want = o.End // No record is that recent.
			}
		}
		o.moveTo(want, start)
	}
	return nil
}

// fromFile reads lines topic,partition,offset, or group,topic,partition,offset
// as Kafka's tool exports those of several groups.
func (f *resetFlags) fromFile(ctx context.Context, m *cluster.Map, group string, stdin io.Reader) ([]offsetView, error) {
	in := stdin
	if f.file != "-" {
		file, err := os.Open(f.file)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		in = file
	}
	saved, err := io.ReadAll(in)
	if err == nil {
		saved, err = bom.Text(saved)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.file, err)
	}
	text := bufio.NewReader(bytes.NewReader(saved))
	lines := csv.NewReader(text)
	lines.FieldsPerRecord, lines.Comment, lines.TrimLeadingSpace, lines.Comma = -1, '#', true, separator(text)
	var out []offsetView
	for {
		fields, err := lines.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.file, err)
		}
		if len(fields) == 4 && fields[0] != group {
			continue
		}
		o, err := parseOffset(fields[max(0, len(fields)-3):])
		if err != nil {
			line, _ := lines.FieldPos(0)
			return nil, fmt.Errorf("%s: line %d: want topic,partition,offset: %w", f.file, line, err)
		}
		out = append(out, o)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s has no offsets for group %s", f.file, group)
	}
	return out, withinPartitions(ctx, m, out)
}

// separator detects the field separator. In locales with a decimal comma, spreadsheets export with semicolons.
func separator(text *bufio.Reader) rune {
	begin, _ := text.Peek(text.Size()) // A shorter input is fine.
	for line := range bytes.Lines(begin) {
		if i := bytes.IndexAny(line, ",;\t"); i >= 0 && line[0] != '#' { // No topic's name has any of these.
			return rune(line[i])
		}
	}
	return ','
}

func parseOffset(fields []string) (o offsetView, err error) {
	if len(fields) != 3 {
		return o, fmt.Errorf("%d fields", len(fields))
	}
	p, err := strconv.ParseInt(fields[1], 10, 32)
	if err == nil {
		o = offsetView{Topic: fields[0], Partition: int32(p)}
		o.Offset, err = strconv.ParseInt(fields[2], 10, 64)
	}
	return o, err
}

// withinPartitions moves offsets to the beginning or end of their partitions if
// they are outside.
func withinPartitions(ctx context.Context, m *cluster.Map, offsets []offsetView) error {
	parts := partitionsOfViews(offsets)
	of := indexesByTopic(parts)
	topics := slices.Sorted(maps.Keys(of))
	learnTopics(ctx, m, topics)
	for _, topic := range topics { // Otherwise the lookup would wait for a topic that may never exist.
		t, err := m.Topic(ctx, topic)
		if err == nil {
			_, err = choosePartitions(t, of[topic])
		}
		if err != nil {
			return err
		}
	}
	if err := withEnds(ctx, m, offsets); err != nil {
		return err
	}
	starts, err := offsetsAt(ctx, m, parts, timeEarliest, readUncommitted)
	if err != nil {
		return err
	}
	for i, p := range parts {
		offsets[i].moveTo(offsets[i].Offset, int64(starts[p]))
	}
	return nil
}

// moveTo sets the offset, clamped to the partition's range.
func (o *offsetView) moveTo(want, start int64) {
	o.Offset = min(max(want, start), o.End)
	o.Lag, o.Metadata = o.End-o.Offset, ""
}

// newRollbackCmd is reset-offsets to a time, for one topic, as kpax has it.
func newRollbackCmd() *cobra.Command {
	f := &resetFlags{clientFlags: new(clientFlags)}
	var group string
	cmd := &cobra.Command{
		Use:   "rollback TOPIC",
		Short: "Rewind a group's offsets for a topic to a point in time",
		Long:  "Rewind a group's offsets for a topic to a point in time. The group must be empty: stop its consumers first.",
		Example: `  barnabas rollback orders --group payments --to-time 2026-11-20T08:00:00Z
  barnabas rollback orders --group payments --to-time -90m`,
	}
	f.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&group, "group", "", "the group")
	flags.StringVar(&f.time, "to-time", "", "2006-01-02T15:04:05Z, Unix seconds or milliseconds, or relative such as -90m or -7d")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	complete(cmd, "group", f.completeGroups)
	return f.ofTopic(cmd, func(cmd *cobra.Command, topic string) error {
		if group == "" || f.time == "" {
			return usage("want --group and --to-time")
		}
		f.topics = []string{topic}
		return f.reset(cmd, group)
	})
}
