package recordcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
)

type deadLetterFlags struct {
	transferFlags
	job       transfer.DeadLetters
	send, yes bool
	// shareGroup is the value of --group.
	shareGroup string
}

// NewDeadLetters returns the dead-letters command.
func NewDeadLetters() *cobra.Command {
	f := new(deadLetterFlags)
	cmd := f.TopicCommand(&cobra.Command{
		Use:         "dead-letters {TOPIC | --group GROUP}",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.OnlyWith("send"), cmdline.StatedJob),
		Short:       "Summarize dead letters, and send them back",
		Long: `Summarize the letters in a dead-letter topic by origin and error, and say which groups read those origins. The command knows the
headers of the Go client, share groups, Spring Kafka, Spring Cloud Stream, Quarkus, Watermill, Kafka Connect and Kafka Streams.

With --group, it lists the default letters of a share group: the records that the group has rejected or that have reached its delivery
limit, unless they went to a dead-letter topic of its own.

With --send, it then returns the selected letters to the topics and partitions that they came from, without the headers of their
failure. Each letter is sent once, however often the command runs. For the letter of a share group, it sends the original record with
its headers, while the origin still has it. Letters that lack an origin or a payload are reported, and stay.`,
		Example: `  barnabas dead-letters letters-failed
  barnabas dead-letters letters-failed --send
  barnabas dead-letters --group workers --send
  barnabas dead-letters letters-failed --send --origin letters --error timeout --from-time -1d --rate 100`,
	}, f.run)
	f.transferFlags.add(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&f.shareGroup, "group", "g", "", "take the default letters of this share `group`, in place of a topic")
	cmdline.CompleteFlag(cmd, "group", f.CompleteGroups)
	f.allowGroup(cmd)
	flags.BoolVar(&f.send, "send", false, "send the selected letters back after the summary")
	flags.StringSliceVar(&f.job.IDs, "only", nil, "select the row of the summary with this `ID`; may be repeated")
	flags.StringSliceVar(&f.job.Origins, "origin", nil, "select the letters from this `topic`; may be repeated")
	flags.StringVar(&f.job.Error, "error", "", "select the letters whose error contains this `text`, in any case")
	flags.BoolVar(&f.job.Overwrite, "overwrite", false, "send letters even if they replace newer records in a compacted topic")
	addPartitionerFlag(cmd, &f.job.Partitioner, "the letters that lack their partition")
	cmdline.CompleteFlag(cmd, "origin", f.CompleteTopics)
	cmdline.AddYesFlag(cmd, &f.yes)
	return cmd
}

// allowGroup makes a command that takes a topic accept --group instead.
func (f *deadLetterFlags) allowGroup(cmd *cobra.Command) {
	checkTopic, runTopic := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("group") {
			return checkTopic(cmd, args)
		}
		if len(args) > 0 {
			return misuse.Errorf("--group excludes a topic")
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("group") {
			return f.runGroup(cmd)
		}
		return runTopic(cmd, args)
	}
}

// deadLetterReport is the output with --json.
type deadLetterReport struct {
	*transfer.Summary
	Sent int64 `json:"sent"`
}

func (f *deadLetterFlags) run(cmd *cobra.Command, topic string) error {
	if err := f.checkSelectors(cmd); err != nil {
		return err
	}
	if topic == metadata.DeadLettersTopic {
		return misuse.Errorf("%s has the letters of all share groups: name one with --group", topic)
	}
	d, err := f.open(cmd, topic)
	if err != nil {
		return err
	}
	defer d.close()

	shown := 0
	found, missing := d.gather(func(known extents) error {
		shown = len(known)
		return f.showIncomplete(cmd, d, known)
	})
	if missing != nil && len(found) > shown {
		err = f.showIncomplete(cmd, d, found)
	}
	if missing != nil {
		return errors.Join(err, missing)
	}

	f.showProgress(cmd, d)
	letters, summary, err := f.summarize(d, found)
	return f.showAndSend(cmd, d, topic, letters, summary, err)
}

// runGroup is run for the default letters of a share group.
func (f *deadLetterFlags) runGroup(cmd *cobra.Command) error {
	if err := f.checkSelectors(cmd); err != nil {
		return err
	}
	for _, name := range []string{"topic", "partition", "offset", "from-time", "to-time", "filter", "time-field"} {
		if cmd.Flags().Changed(name) {
			return misuse.Errorf("--group excludes --%s: select letters with --origin, --error or --only", name)
		}
	}
	d, err := f.open(cmd)
	if err != nil {
		return err
	}
	defer d.close()

	f.showProgress(cmd, d)
	letters := f.job
	letters.Options, letters.Cluster = f.options, d.m
	if err := letters.SelectGroup(d.ctx, f.shareGroup); err != nil {
		return err
	}
	if len(letters.Ranges) == 0 && isUnknownShareGroup(d, f.shareGroup) { // A misspelled name must not look like a group without failures.
		return fmt.Errorf(`there is no share group %s: "barnabas group list" shows the groups and their types`, phrase.Printable(f.shareGroup))
	}

	summary, err := letters.Summarize(d.ctx)
	d.clearProgress()
	title := "group " + phrase.Printable(f.shareGroup)
	return f.showAndSend(cmd, d, title, &letters, summary, err)
}

// isUnknownShareGroup reports whether the coordinator says that it has no such share group. The letters do not depend on the
// coordinator, so its outage is no error.
func isUnknownShareGroup(d *session, group string) bool {
	exists, err := groups.IsShareGroup(d.ctx, snapshot.Prompt(admin.New(d.m)), group)
	return err == nil && !exists
}

// basisOf returns the topic that the user is asked about. It is empty for a share group's default letters, whose topic stays.
func (f *deadLetterFlags) basisOf(cmd *cobra.Command, d *session) basis.Basis {
	if len(d.topics) == 0 || !cmdline.WillAsk(cmd, f.yes) {
		return nil
	}
	found, _ := snapshot.Prompt(admin.New(d.m)).Metadata(d.ctx, d.topics...)
	return lookup.BasisOf(found.Topics)
}

// showAndSend prints a summary, and then sends its letters if it is complete and the user wants that. err is that of the summary.
func (f *deadLetterFlags) showAndSend(cmd *cobra.Command, d *session, title string, letters *transfer.DeadLetters, summary *transfer.Summary, err error) error {
	if incomplete.IsPartial(err) {
		return errors.Join(f.printIncomplete(cmd, title, summary), err)
	}
	if err != nil {
		return err
	}

	for _, id := range letters.IDs {
		if !slices.ContainsFunc(summary.Kinds, func(k *transfer.Kind) bool { return k.ID == id }) {
			d.note("no letter that is still to be sent has the ID %s", phrase.Printable(id))
		}
	}
	if !f.JSON {
		if err := printSummary(cmd.OutOrStdout(), title, summary); err != nil {
			return err
		}
	}
	var result transfer.SendResult
	if f.send && summary.Waiting > 0 {
		shown := f.basisOf(cmd, d)
		if err := (cmdline.Question{Text: "Send " + phrase.Count(int(summary.Waiting), "letter") + " back?"}).Pose(cmd, f.yes); err != nil {
			return err
		}
		// Ask would read all letters a second time, only to find out that nothing has changed.
		if why := shown.Outdated(f.basisOf(cmd, d)); why != "" {
			cmd.PrintErrln(why)
			return f.run(cmd, d.topics[0])
		}
		result, err = letters.Send(d.ctx)
		if d.clearProgress(); err != nil {
			d.note("sent %s back before the error; the same command sends the rest", phrase.Count(int(result.Sent), "letter"))
			topics := append([]string{f.options.ProgressTopic}, d.topics...)
			for _, o := range summary.Origins {
				topics = append(topics, o.Topic)
			}
			return f.Explain(d.ctx, err, checkTopics(topics...))
		}
		if more := result.Unsendable - summary.Unsendable; more > 0 {
			d.note("%s more than in the summary could not be sent: run the command again to see why", phrase.Count(int(more), "letter"))
		}
	}
	return f.Print(cmd.OutOrStdout(), deadLetterReport{summary, result.Sent}, func(out io.Writer) (err error) {
		switch {
		case f.send:
			_, err = fmt.Fprintf(out, "sent %s back\n", phrase.Count(int(result.Sent), "letter"))
		case summary.Waiting > 0:
			_, err = fmt.Fprintln(out, "To send them back, add --send. To choose rows, add --only ID.")
		}
		return err
	})
}

// summarize reads the letters of the partitions that have responded. The summary may have gaps.
func (f *deadLetterFlags) summarize(d *session, found extents) (*transfer.DeadLetters, *transfer.Summary, error) {
	ranges, err := d.ranges(found)
	if err != nil {
		return nil, nil, err
	}
	letters := f.job
	letters.Options, letters.Endpoint = f.options, transfer.Endpoint{Cluster: d.m, Topic: d.topics[0]}
	letters.Ranges, letters.Match = ranges, d.selects
	f.filter.isSearch = !f.send
	summary, err := letters.Summarize(d.ctx)
	d.clearProgress()
	return &letters, summary, d.explain(err)
}

// showIncomplete prints the letters of some of the topic's partitions. The caller reports that the others are missing.
func (f *deadLetterFlags) showIncomplete(cmd *cobra.Command, d *session, found extents) error {
	_, summary, err := f.summarize(d, found)
	if err != nil && !incomplete.IsPartial(err) {
		return err
	}
	return f.printIncomplete(cmd, d.topics[0], summary)
}

// printIncomplete prints a summary without its totals, which are unknown.
func (f *deadLetterFlags) printIncomplete(cmd *cobra.Command, title string, s *transfer.Summary) error {
	report := *s
	report.Waiting, report.Sent, report.Unsendable = -1, -1, -1
	return f.Print(cmd.OutOrStdout(), deadLetterReport{Summary: &report}, func(out io.Writer) error {
		fmt.Fprintf(out, "%s: the summary is incomplete; it has %s\n", title, phrase.Count(int(s.Waiting+s.Sent+s.Unsendable), "letter"))
		return printKinds(out, s)
	})
}

// checkSelectors rejects an empty value, which would select all letters. Most likely, a script's variable is unset.
func (f *deadLetterFlags) checkSelectors(cmd *cobra.Command) error {
	for name, isEmpty := range map[string]bool{
		"only": len(f.job.IDs) == 0, "origin": len(f.job.Origins) == 0, "error": f.job.Error == "", "group": f.shareGroup == "",
	} {
		if isEmpty && cmd.Flags().Changed(name) {
			return cmdline.EmptyFlagError(name)
		}
	}
	return nil
}

func printSummary(out io.Writer, title string, s *transfer.Summary) error {
	fmt.Fprintf(out, "%s: %s waiting, %d already sent, %d cannot be sent\n", title, phrase.Count(int(s.Waiting), "letter"), s.Sent, s.Unsendable)
	return printKinds(out, s)
}

func printKinds(out io.Writer, s *transfer.Summary) error {
	if s.Waiting > 0 {
		err := output.WriteRows(out, "ID\tLETTERS\tORIGIN\tERROR", s.Kinds, func(rows io.Writer, k *transfer.Kind) {
			if k.Problem == "" {
				fmt.Fprintf(rows, "%s\t%d\t%s\t%s\n", k.ID, k.Letters, output.OrDash(k.Topic), output.OrDash(k.Error))
			}
		})
		if err != nil {
			return err
		}
	}
	if s.Unlisted > 0 {
		fmt.Fprintf(out, "The errors of %s are not listed. To see them, narrow the selection.\n", phrase.Count(int(s.Unlisted), "letter"))
	}
	if err := printRecords(out, s); err != nil {
		return err
	}
	for _, k := range s.Kinds {
		if k.Problem == "" {
			continue
		}
		example := fmt.Sprintf(", such as offset %d of partition %d", k.Offset, k.Partition)
		if len(s.Records) > 0 { // The position of a default letter is of no use to the reader.
			example = ", with the ID " + k.ID
		}
		fmt.Fprintf(out, "Cannot send %s%s%s: %s.\n",
			phrase.Count(int(k.Letters), "letter"), phrase.If(k.Topic != "", " from "+phrase.Printable(k.Topic)), example, phrase.Printable(k.Problem))
	}
	for _, o := range s.Origins {
		fmt.Fprintln(out, phrase.Printable(o.Audience()))
	}
	return nil
}

// maxRecordRows keeps the summary in sight.
const maxRecordRows = 20

// printRecords lists the records of a share group's default letters.
func printRecords(out io.Writer, s *transfer.Summary) error {
	if len(s.Records) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	err := output.WriteRows(out, "ID\tORIGIN\tPARTITION\tOFFSETS\tTIME", s.Records[:min(len(s.Records), maxRecordRows)], func(rows io.Writer, r transfer.Run) {
		offsets := fmt.Sprint(r.First) + phrase.If(r.Last > r.First, fmt.Sprint("-", r.Last))
		fmt.Fprintf(rows, "%s\t%s\t%d\t%s\t%s\n", r.Kind, r.Topic, r.Partition, offsets, r.Time.Format(time.RFC3339))
	})
	if len(s.Records) > maxRecordRows {
		fmt.Fprintln(out, "To list more records, add --json.")
	}
	fmt.Fprintln(out)
	return err
}
