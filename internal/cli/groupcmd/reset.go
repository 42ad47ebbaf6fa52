package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/typedtime"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
)

// resetFlags select a group's new offsets.
type resetFlags struct {
	*connect.Flags
	topics             []string
	earliest, latest   bool
	offset, shift      int64
	time, file         string
	isInUTC            bool   // A time without a zone is in UTC, and not local.
	sourceGroup        string // The group whose offsets are copied.
	dryRun, yes        bool
	share              bool // The group is a share group, or is to become one.
	offsetSet, shifted bool
}

func newGroupResetCmd(client *connect.Flags) *cobra.Command {
	f := &resetFlags{Flags: client}
	cmd := &cobra.Command{
		Use:         "reset-offsets GROUP",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Reset the committed offsets of a group",
		Long: `Reset the committed offsets of a group. If the group has members, the command asks, or needs --yes. It then pauses the group,
waits until no member owns a partition, sets the offsets that it has shown, and resumes the group unless it was paused before. If a
member has not let go by --timeout, nothing changes.

Without --topic, this applies to all partitions of the topics in which the group has offsets. An out-of-range offset is clamped to
the start or end of the partition. The table has the new and the previous offsets, and "barnabas history group GROUP" has the way back.

For a share group, this sets the start offsets, and forgets the acknowledgements and delivery counts of those partitions. A group
that does not exist becomes a consumer group, or with --share a share group.`,
		Example: `  barnabas group reset-offsets payments --to-earliest --dry-run
  barnabas group reset-offsets payments --topic orders --to-time 2026-11-20T08:00:00Z
  barnabas group reset-offsets payments --shift-by -100
  barnabas group reset-offsets payments --from-file offsets.csv    # topic,partition,offset`,
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.topics, "topic", nil, "reset only this topic, or its partitions as in orders:0,1, even if the group has no offsets for it yet; may be repeated")
	flags.BoolVar(&f.earliest, "to-earliest", false, "reset to the earliest offset")
	flags.BoolVar(&f.latest, "to-latest", false, "reset to the latest offset")
	flags.Int64Var(&f.offset, "to-offset", 0, "reset to this offset")
	flags.StringVar(&f.time, "to-time", "", "reset to the first record at or after this time: "+cmdline.TimeFormats)
	flags.Int64Var(&f.shift, "shift-by", 0, "shift the committed offsets by this many, backward if negative")
	flags.StringVar(&f.file, "from-file", "", "read the offsets from a file with lines topic,partition,offset; - is standard input")
	flags.StringVar(&f.sourceGroup, "to-group", "", "reset to the committed offsets of this `group`")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	cmdline.AddYesFlag(cmd, &f.yes)
	flags.BoolVar(&f.share, "share", false, "the group is a share group; needed only if it does not exist yet")
	// These are the flags of kafka-consumer-groups.
	cmdline.HiddenSwitch(flags, "all-topics", func() {}) // That is the default.
	cmdline.HiddenSwitch(flags, "execute", func() { f.yes = true })
	cmdline.Hidden(flags, "to-datetime", func(text string) error {
		f.isInUTC = true // As in Kafka.
		return flags.Set("to-time", text)
	})
	cmdline.CompleteFlag(cmd, "topic", f.CompleteTopics)
	cmdline.CompleteFlag(cmd, "to-group", f.CompleteGroups)
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		f.offsetSet, f.shifted = cmd.Flags().Changed("to-offset"), cmd.Flags().Changed("shift-by")
		if err := f.check(); err != nil {
			return err
		}
		return f.reset(cmd, group)
	})
}

// check requires exactly one reset target.
func (f *resetFlags) check() error {
	n := cmdline.CountGiven(f.earliest, f.latest, f.offsetSet, f.shifted, f.time != "", f.file != "", f.sourceGroup != "")
	if n != 1 {
		return misuse.Errorf("missing target: want one of --to-earliest, --to-latest, --to-offset, --to-time, --shift-by, --from-file, --to-group")
	}
	if f.file != "" && len(f.topics) > 0 {
		return misuse.Errorf("--from-file excludes --topic: the file names the topics")
	}
	return nil
}

func (f *resetFlags) reset(cmd *cobra.Command, group string) error {
	at, err := f.parseTime()
	if err != nil {
		return err
	}
	plan, err := f.planner(cmd, group, at)
	if err != nil {
		return err
	}
	reading := connect.Reading[groups.Preview]{
		Read: func(ctx context.Context, a *admin.Client) (groups.Preview, error) {
			return f.preview(ctx, a, group, plan)
		},
		Show: printMoves,
		JSON: func(p groups.Preview) any { return p.Moves },
		Notes: func(groups.Preview) []string {
			if at.IsZero() || f.JSON && !cmdline.WillAsk(cmd, f.yes) {
				return nil
			}
			return []string{"to the first records at or after " + typedtime.Format(at) + ":"}
		},
		Remarks: remarksOnPreview,
	}
	if f.dryRun {
		return reading.Run(cmd, f.Flags)
	}

	preview, err := cmdline.Ask(cmd, f.yes, func() (groups.Preview, cmdline.Question, error) { return f.prepare(cmd, group, reading) })
	if err != nil {
		return err
	}
	change := groups.ChangeTo(preview.Offsets(), preview.Members)
	change.IsShare = f.share
	change.OnLetGo = func(last []groups.Offset) { preview.Moves = groups.MovesAfterRunning(last, preview.Offsets()) }
	err = f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return groups.Reset(ctx, a, group, change) })
	if err != nil {
		return err
	}
	return f.Print(cmd.OutOrStdout(), preview.Moves, func(out io.Writer) error { return printMoves(out, preview) })
}

func (f *resetFlags) prepare(cmd *cobra.Command, group string, reading connect.Reading[groups.Preview]) (groups.Preview, cmdline.Question, error) {
	stderr := cmd.ErrOrStderr()
	preview, err := reading.Gather(cmd.Context(), f.Flags, func(_ groups.Preview, missing error) { connect.NoteWait(stderr, f.Flags, missing) })
	if incomplete.IsPartial(err) {
		err = fmt.Errorf("%w\nnothing was changed", err)
	}
	show := func() (err error) {
		for _, line := range reading.Notes(preview) {
			fmt.Fprintln(stderr, line)
		}
		if cmdline.WillAsk(cmd, f.yes) {
			err = printMoves(stderr, preview)
		}
		connect.PrintRemarks(stderr, remarksOnPreview(preview))
		return err
	}
	text := fmt.Sprintf("Set %d offsets of group %s?", len(preview.Moves), phrase.Printable(group))
	q := cmdline.Question{Show: show, Text: text, Basis: preview.Basis}
	if err == nil && preview.Members > 0 {
		q.NeedsYes, q.Effects = true, []string{groups.RunningEffect(group, preview.Members)}
		err = f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return groups.CheckRunning(ctx, a, group) })
	}
	return preview, q, err
}

func remarksOnPreview(p groups.Preview) (remarks []string) {
	for _, note := range p.Notes {
		remarks = append(remarks, "note: "+note)
	}
	return remarks
}

// parseTime returns the zero time if the target is no time.
func (f *resetFlags) parseTime() (time.Time, error) {
	now := time.Now()
	if f.isInUTC {
		now = now.UTC()
	}
	return cmdline.ParseTimeFlag("to-time", f.time, now)
}

// planFunc computes the new offsets. They may have gaps.
type planFunc func(context.Context, *admin.Client) ([]groups.Offset, error)

func (f *resetFlags) preview(ctx context.Context, a *admin.Client, group string, plan planFunc) (none groups.Preview, _ error) {
	offsets, missing := plan(ctx, a)
	if errors.Is(missing, groups.ErrNothingToShift) {
		return none, fmt.Errorf("--shift-by: %w: select the partitions that have one, as in --topic NAME:0,1, or omit --topic", missing)
	}
	if missing != nil && !incomplete.IsPartial(missing) {
		return none, explainCoordinator(missing)
	}
	if len(offsets) == 0 {
		return none, fmt.Errorf("group %s has no offsets: name its topics with --topic", phrase.Printable(group))
	}
	if missing != nil && ctx.Err() != nil {
		return none, incomplete.Fail("", missing)
	}

	preview, err := groups.PreviewReset(ctx, a, group, offsets, len(f.topics) == 0 && f.file == "")
	if err != nil {
		return none, explainCoordinator(err)
	}
	return preview, missing
}

// explainCoordinator names the cause if the group's offsets could not be read because of an outage.
func explainCoordinator(err error) error {
	if incomplete.IsOutage(err) {
		return incomplete.Fail("the offsets", err)
	}
	return err
}

func printMoves(out io.Writer, p groups.Preview) error {
	return output.WriteRows(out, offsetColumns+"\tPREVIOUS\tEFFECT", p.Moves, func(w io.Writer, m groups.Move) {
		fmt.Fprintf(w, "%s\t%s\t%s\n", offsetCells(m.Offset), output.Number(m.Previous), m.Effect())
	})
}

// planner returns a function that computes the new offsets.
func (f *resetFlags) planner(cmd *cobra.Command, group string, at time.Time) (planFunc, error) {
	if f.file != "" {
		offsets, err := f.readFile(cmd, group)
		return func(ctx context.Context, a *admin.Client) ([]groups.Offset, error) {
			return groups.PlanResetTo(ctx, a, offsets)
		}, err
	}
	selection, err := parseSelection(f.topics)
	if err != nil {
		return nil, err
	}
	if f.sourceGroup != "" {
		return func(ctx context.Context, a *admin.Client) ([]groups.Offset, error) {
			return groups.PlanCopy(ctx, a, f.sourceGroup, selection)
		}, nil
	}
	return func(ctx context.Context, a *admin.Client) ([]groups.Offset, error) {
		return groups.PlanReset(ctx, a, group, selection, f.target(at))
	}, nil
}

// parseSelection parses topics of the form NAME or NAME:PARTITION,PARTITION.
func parseSelection(topics []string) (groups.Selection, error) {
	selection := groups.Selection{}
	for _, text := range topics {
		topic, partitions, hasColon := strings.Cut(text, ":")
		numbers := strings.FieldsFunc(partitions, func(r rune) bool { return r == ',' })
		if hasColon && len(numbers) == 0 { // Most likely, a script's variable is unset.
			return nil, misuse.Errorf("topic %q has no partitions after its colon: want NAME, or NAME:0,1 for some partitions", text)
		}

		indexes := selection[topic]
		for _, number := range numbers {
			index, err := strconv.ParseUint(number, 10, 31)
			if err != nil {
				return nil, misuse.Errorf("topic %q: want NAME, or NAME:0,1 for some partitions", text)
			}
			indexes = append(indexes, int32(index))
		}
		selection[topic] = indexes
	}
	return selection, nil
}

func (f *resetFlags) target(at time.Time) groups.Target {
	switch {
	case f.earliest:
		return groups.ToEarliest()
	case f.latest:
		return groups.ToLatest()
	case f.offsetSet:
		return groups.ToOffset(f.offset)
	case f.shifted:
		return groups.ShiftBy(f.shift)
	}
	return groups.ToTime(at.UnixMilli())
}

func (f *resetFlags) readFile(cmd *cobra.Command, group string) ([]groups.Offset, error) {
	in, err := cmdline.OpenInput(cmd, phrase.If(f.file != "-", f.file))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	text, err := inputfile.ReadAll(in, inputfile.Resources)
	var offsets []groups.Offset
	var skipped int
	if err == nil {
		offsets, skipped, err = groups.ParseOffsets(text, group)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.file, err)
	}
	if len(offsets) == 0 {
		return nil, fmt.Errorf("%s has no offsets for group %s", f.file, group)
	}
	if skipped > 0 {
		cmd.PrintErrf("note: skipped %s whose first of four fields names another group\n", phrase.Count(skipped, "line"))
	}
	return offsets, nil
}

// NewRollback returns the rollback command, which mirrors the kpax command of that name. It resets a group's offsets
// for one topic to a time. Help lists only "group reset-offsets" for that task.
func NewRollback() *cobra.Command {
	f := &resetFlags{Flags: new(connect.Flags)}
	var group string
	cmd := &cobra.Command{
		Use:         "rollback TOPIC",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Hidden:      true,
		Short:       "Rewind a group's offsets for a topic to a point in time",
		Long:        `Rewind a group's offsets for a topic to a point in time. This is kpax's name for "group reset-offsets --topic --to-time".`,
		Example: `  barnabas rollback orders --group payments --to-time 2026-11-20T08:00:00Z
  barnabas rollback orders --group payments --to-time -90m`,
	}
	f.Add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&group, "group", "", "the group")
	flags.StringVar(&f.time, "to-time", "", cmdline.TimeFormats)
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	cmdline.AddYesFlag(cmd, &f.yes)
	cmdline.CompleteFlag(cmd, "group", f.CompleteGroups)
	return f.TopicCommand(cmd, func(cmd *cobra.Command, topic string) error {
		if group == "" || f.time == "" {
			return misuse.Errorf("want --group and --to-time")
		}
		f.topics = []string{topic}
		return f.reset(cmd, group)
	})
}
