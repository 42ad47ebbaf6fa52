package mirrorcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/mirror"
)

func newStatus(f *connect.Flags) *cobra.Command {
	return withNames(f, &cobra.Command{
		Use:         "status [NAME [TOPIC...]]",
		Annotations: cmdline.Declare(cmdline.Reads),
		Aliases:     []string{"list", "describe"},
		Short:       "Show the state, lag and errors of mirrors",
		Long:        "Show the state, lag and errors of each topic of a mirror, or of all mirrors. For named topics, show each partition.",
		Example:     "  barnabas mirror status\n  barnabas mirror status old orders",
		Args:        cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			c := mirror.Command{Op: mirror.Describe}
			if len(args) > 0 {
				c.Name, c.Topics = args[0], args[1:]
			}
			r, err := send(cmd, f, c)
			if err != nil {
				return err
			}
			show := func(out io.Writer, m mirror.Status) error { return writeStatus(out, &m, len(c.Topics) > 0) }
			return f.Print(cmd.OutOrStdout(), r.Mirrors, func(out io.Writer) (err error) {
				if len(r.Mirrors) == 0 {
					_, err = fmt.Fprintln(out, "no mirrors")
				}
				return cmp.Or(err, output.PrintSeparated(out, r.Mirrors, show))
			})
		},
	})
}

// ifReported returns a figure of a summary, or a dash if that leaves out a partition.
func ifReported[N int | int64](s mirror.Summary, figure N) string {
	return output.OrDash(phrase.If(s.Unreported == 0, fmt.Sprint(figure)))
}

// ifKnown returns a text that depends on the source's end offsets, or a dash if one of those is unknown.
func ifKnown(s mirror.Summary, text string) string {
	return output.OrDash(phrase.If(s.Unknown == 0, text))
}

func writeStatus(out io.Writer, m *mirror.Status, byPartition bool) error {
	line := func(format string, args ...any) { fmt.Fprintln(out, phrase.Printable(fmt.Sprintf(format, args...))) }
	throttle := phrase.If(m.Throttle > 0, ", at most "+units.FormatBytes(float64(m.Throttle))+"/s per broker")
	line("mirror %s of %s: %s%s", m.Name, strings.Join(m.Source, ","), m.State, throttle)
	if m.State != metadata.MirrorStopped {
		line("group offsets: %s", m.OffsetsText())
	}
	if len(m.LocalGroups) > 0 {
		line("not copied, because they are in use here: %s", strings.Join(m.LocalGroups, ", "))
	}
	for _, w := range m.Waiting {
		line("waiting: %s", w)
	}
	for _, text := range m.Notes {
		line("note: %s", text)
	}
	for _, text := range m.Errors {
		line("error: %s", text)
	}
	for _, text := range m.Notices() {
		line("warning: %s", text)
	}
	if byPartition {
		return writePartitions(out, m.MirrorTopics)
	}
	return output.WriteRows(out, "TOPIC\tSTATE\tPARTITIONS\tCOPIED\tLAG\tLAG SECONDS\tERROR", m.MirrorTopics, func(w io.Writer, t mirror.TopicStatus) {
		s := t.Summary()
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", output.OrDash(t.Name), output.OrDash(s.StateText(t.State)), s.Partitions,
			ifKnown(s, s.CopiedText()), ifKnown(s, s.LagText()), ifReported(s, s.LagSeconds), output.OrDash(s.Error))
	})
}

func writePartitions(out io.Writer, topics []mirror.TopicStatus) error {
	return output.WriteRows(out, "TOPIC\tPARTITION\tSTATE\tEND OFFSET\tLAG\tLAG SECONDS\tERROR", topics, func(w io.Writer, t mirror.TopicStatus) {
		for _, p := range t.Partitions {
			var s mirror.Summary
			s.Add(&p)
			fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\n", output.OrDash(t.Name), p.Index, output.OrDash(s.StateText(t.State)),
				output.Number(p.End), ifKnown(s, s.LagText()), output.Number(p.LagSeconds), output.OrDash(p.Error))
		}
	})
}
