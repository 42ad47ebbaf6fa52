// Package groupcmd implements the group, rollback and coord commands.
//
// Its tests are in internal/cli.
package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/facts"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/private/evidence"
)

// New returns the group command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "group",
		Short: "Inspect, pause and delete groups, and reset their offsets",
		Long: `Inspect consumer groups, share groups and streams groups, pause them, reset their offsets, or delete them. For a share group,
OFFSET is the start offset, which can trail the last acknowledgement, and LAG counts the records that are not yet acknowledged.

To see and change the settings of a group, such as share.auto.offset.reset, use "barnabas config".`,
		Example: `  barnabas group list
  barnabas group describe payments`,
	})
	f.Add(cmd)
	cmd.AddCommand(newGroupListCmd(f), newGroupDescribeCmd(f), newGroupMembersCmd(f), newGroupLagCmd(f), newGroupResetCmd(f), newGroupSeekCmd(f), newGroupDeleteCmd(f),
		newGroupDeleteOffsetsCmd(f), newGroupPauseCmd(f), newGroupResumeCmd(f))
	return cmd
}

func newGroupListCmd(f *connect.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "list [PATTERN…]", Aliases: []string{"ls"}, Short: "List groups",
		Annotations: cmdline.Declare(cmdline.Reads),
		Long:        "List all groups, or those that match one of the patterns. A pattern has *, ? or [a-z]; quote it for the shell.",
		Example:     "  barnabas group list --json\n  barnabas group list 'billing-*'",
		Args:        cmdline.Args(cobra.ArbitraryArgs),

		ValidArgsFunction: f.CompleteGroups,
		RunE: func(cmd *cobra.Command, words []string) error {
			read := func(ctx context.Context, a *admin.Client) ([]groups.Listed, error) {
				return listMatching(ctx, a, words)
			}
			return connect.Reading[[]groups.Listed]{Read: read, Show: printGroups}.Run(cmd, f)
		},
	}
}

// listMatching returns the groups that the patterns select, also beside an error.
func listMatching(ctx context.Context, a *admin.Client, patterns connect.Patterns) ([]groups.Listed, error) {
	listed, err := groups.List(ctx, a)
	var names []string
	for _, g := range listed {
		names = append(names, g.Group)
	}

	// A name that an incomplete list lacks may still be that of a group.
	if malformed := patterns.CheckAgainst(names); malformed != nil && err == nil {
		return nil, malformed
	}
	return slices.DeleteFunc(listed, func(g groups.Listed) bool { return !patterns.Selects(g.Group) }), err
}

func printGroups(out io.Writer, listed []groups.Listed) error {
	return output.WriteRows(out, "GROUP\tTYPE\tSTATE\tPROTOCOL", listed, func(w io.Writer, g groups.Listed) {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", phrase.Printable(g.Group), output.OrDash(g.Type), output.OrDash(g.State), output.OrDash(g.Protocol))
	})
}

func newGroupDescribeCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe GROUP", Short: "Show a group, its members and its offsets, and why it is stuck",
		Annotations: cmdline.Declare(cmdline.Reads),
		Long: `Show a group, its members and its offsets. Notes on standard error give the lag in time, and explain rebalances, missing commits,
open transactions and lost offsets. For a share group, it also counts the dead letters.`,
		Example: "  barnabas group describe payments",
	}
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		err := connect.Reading[*diagnosedGroup]{
			Read: func(ctx context.Context, a *admin.Client) (*diagnosedGroup, error) {
				return describeGroup(ctx, f, a, group)
			},
			Show: func(out io.Writer, g *diagnosedGroup) error {
				return errors.Join(printGroup(out, &g.Group, g.Pause), printDeadLetters(out, g.DeadLetters))
			},
			Remarks: func(g *diagnosedGroup) []string {
				return slices.Concat(remarksOnDeadLetters(g.DeadLetters), remarksOnUncommitted(g.uncommitted), remarksOn(cmd, &g.GroupReport))
			},
		}.Run(cmd, f)
		explainMissingGroup(cmd, f, group, err)
		return err
	})
}

// diagnosedGroup is what describe prints.
type diagnosedGroup struct {
	groups.Group
	facts.GroupReport
	DeadLetters *groups.DeadLetters `json:"deadLetters,omitempty"`
	uncommitted groups.Uncommitted
}

// describeGroup returns a description that may have gaps.
func describeGroup(ctx context.Context, f *connect.Flags, a *admin.Client, group string) (*diagnosedGroup, error) {
	found, err := groups.Find(ctx, a, group)
	if err != nil {
		return nil, adminerr.First(err)
	}
	g := &diagnosedGroup{Group: found.Description()}
	g.Offsets, err = groups.Lag(ctx, a, group)
	if incomplete.IsOutage(err) {
		var missing incomplete.List // The members are worth showing, even without any offset.
		missing.Add("the offsets", err)
		err = missing.Err()
	}

	if err == nil || incomplete.IsPartial(err) {
		g.GroupReport = facts.Group(ctx, a, found.Group, g.Offsets, sinksOf(f))
	}
	if err == nil {
		g.uncommitted = groups.MeasureUncommitted(ctx, a, groups.Known{Positions: g.Offsets, Members: found.Members})
	}
	if groups.IsShare(found.Type) {
		g.DeadLetters = groups.CountDeadLetters(ctx, a, group)
	}
	return g, err
}

func printGroup(out io.Writer, v *groups.Group, pause *evidence.Pause) error {
	heading := fmt.Sprintf("group %s: %s, %s, %d members", phrase.Printable(v.Group), v.Type, v.State, len(v.Members))
	if v.Assignor != "" {
		heading += ", assignor " + phrase.Printable(v.Assignor)
	}
	if pause != nil && pause.Obstacle == "" {
		heading += ", paused"
	}
	fmt.Fprintln(out, output.Wrap(heading, "  ", output.Width(out)))

	if len(v.Members) > 0 {
		fmt.Fprintln(out)
		if err := printMembers(out, v.Members); err != nil {
			return err
		}
	}
	if err := printStreams(out, v); err != nil {
		return err
	}
	if len(v.Offsets) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	return printOffsets(out, v.Offsets)
}

func printMembers(out io.Writer, members []groups.Member) error {
	return output.WriteRows(out, "MEMBER\tINSTANCE\tCLIENT\tHOST\tPARTITIONS", members, func(w io.Writer, x groups.Member) {
		var held []string
		for _, topic := range slices.Sorted(maps.Keys(x.Partitions)) {
			held = append(held, fmt.Sprintf("%s%v", topic, x.Partitions[topic]))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", phrase.Printable(x.Member), output.OrDash(x.Instance), output.OrDash(x.Client), output.OrDash(x.Host), output.OrDash(strings.Join(held, " ")))
	})
}

func printOffsets(out io.Writer, offsets []groups.Offset) error {
	showsMissed := slices.ContainsFunc(offsets, func(o groups.Offset) bool { return o.Missed > 0 })
	return output.WriteRows(out, offsetColumns+phrase.If(showsMissed, "\tMISSED"), offsets, func(w io.Writer, o groups.Offset) {
		fmt.Fprintln(w, offsetCells(o)+phrase.If(showsMissed, "\t"+missedRecords(o.Missed, o.IsUnknown())))
	})
}

const offsetColumns = "TOPIC\tPARTITION\tOFFSET\tEND OFFSET\tLAG"

func offsetCells(o groups.Offset) string {
	return fmt.Sprintf("%s\t%d\t%s\t%s\t%s", o.Topic, o.Partition, output.Number(o.Offset), output.Number(o.End), lagCell(o))
}

func lagCell(o groups.Offset) string {
	if !o.HasLag() {
		return "-"
	}
	return fmt.Sprint(o.Lag)
}

// missedRecords formats the number of records that were deleted before they were read.
func missedRecords(missed int64, isUnknown bool) string {
	if isUnknown {
		missed = -1
	}
	return output.Number(missed)
}

func newGroupMembersCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "members GROUP", Short: "Show the members of a group and their assignments", Example: "  barnabas group members payments",
		Annotations: cmdline.Declare(cmdline.Reads),
	}
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		read := func(ctx context.Context, a *admin.Client) ([]groups.Member, error) {
			v, err := groups.Describe(ctx, a, group)
			return v.Members, err
		}
		return connect.Reading[[]groups.Member]{Read: read, Show: printMembers}.Run(cmd, f)
	})
}

func newGroupDeleteCmd(f *connect.Flags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete GROUP", Short: "Delete an empty group and its committed offsets", Example: "  barnabas group delete old --yes",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
	}
	cmdline.AddYesFlag(cmd, &yes)
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		if err := confirmDeletion(cmd, f, yes, group, fmt.Sprintf("this deletes group %s and its committed offsets", phrase.Printable(group))); err != nil {
			return err
		}
		return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
			return adminerr.First(a.DeleteGroups(ctx, group))
		})
	})
}

// confirmDeletion asks before offsets are deleted, and again if the group has been used meanwhile.
func confirmDeletion(cmd *cobra.Command, f *connect.Flags, yes bool, group, effect string) error {
	return cmdline.Confirm(cmd, yes, func() (q cmdline.Question, err error) {
		q.Effects = []string{effect}
		if cmdline.WillAsk(cmd, yes) {
			q.Basis, err = connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (basis.Basis, error) {
				return groups.BasisOf(ctx, a, group), nil
			})
		}
		return q, err
	})
}

func newGroupDeleteOffsetsCmd(f *connect.Flags) *cobra.Command {
	var yes bool
	var topics []string
	cmd := &cobra.Command{
		Use: "delete-offsets GROUP", Short: "Delete a group's offsets for some topics",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Long: `Delete a group's offsets for some topics. A consumer group must not be subscribed to them. A share group must be empty, and
also forgets which records were acknowledged.`,
		Example: "  barnabas group delete-offsets payments --topic orders --yes",
	}
	cmd.Flags().StringArrayVar(&topics, "topic", nil, "delete the offsets of this topic; may be repeated")
	cmdline.CompleteFlag(cmd, "topic", f.CompleteTopics)
	cmdline.AddYesFlag(cmd, &yes)
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		if len(topics) == 0 {
			return misuse.Errorf("missing --topic")
		}
		if err := confirmDeletion(cmd, f, yes, group, fmt.Sprintf("this deletes the offsets of group %s for %s", phrase.Printable(group), strings.Join(topics, ", "))); err != nil {
			return err
		}
		return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return groups.DeleteOffsets(ctx, a, group, topics) })
	})
}
