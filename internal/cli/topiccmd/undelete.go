package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/changes/undelete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/private/kepttopics"
	"github.com/barnabas-log/barnabas/wire"
)

func deletedTopics(ctx context.Context, f *connect.Flags) ([]undelete.Topic, error) {
	return connect.Query(ctx, f, connect.RetryFailover, func(ctx context.Context, a *admin.Client) ([]undelete.Topic, error) {
		return undelete.List(ctx, a.Cluster())
	})
}

func listDeletedTopics(cmd *cobra.Command, f *connect.Flags, patterns connect.Patterns) error {
	topics, err := deletedTopics(cmd.Context(), f)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, func(t undelete.Topic) bool { return !patterns.Selects(t.Name) })

	var missing incomplete.List
	for i, t := range topics {
		if t.Uncounted != nil {
			missing.Warn("the sizes", t.Uncounted)
			topics[i].Bytes = -1
		}
	}
	if err := f.Print(cmd.OutOrStdout(), topics, func(out io.Writer) error { return printDeleted(out, topics) }); err != nil {
		return err
	}
	return connect.ReportGaps(cmd.ErrOrStderr(), missing.Err())
}

func printDeleted(out io.Writer, topics []undelete.Topic) error {
	return output.WriteRows(out, "TOPIC\tID\tPARTITIONS\tSIZE\tDELETED\tKEPT UNTIL\tSTATE", topics, func(w io.Writer, t undelete.Topic) {
		size := output.OrDash(phrase.If(t.Uncounted == nil, units.FormatBytes(float64(t.Bytes))))
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", phrase.Printable(t.Name), phrase.Printable(t.ID), t.Partitions, size,
			t.DeletedAt.Format(time.RFC3339), t.Deadline.Format(time.RFC3339), t.State())
	})
}

// deletedTopicCommand completes a command whose argument, with --id if that is ambiguous, names one deleted topic.
func deletedTopicCommand(f *connect.Flags, cmd *cobra.Command, run func(*cobra.Command, undelete.Topic) error) *cobra.Command {
	id := cmd.Flags().String("id", "", "the topic's `ID`, if several deleted topics have this name")
	f.TopicCommand(cmd, func(cmd *cobra.Command, name string) error {
		topics, err := deletedTopics(cmd.Context(), f)
		hasID := cmd.Flags().Changed("id")
		topics = slices.DeleteFunc(topics, func(t undelete.Topic) bool { return t.Name != name || hasID && t.ID != *id })
		switch {
		case err != nil:
			return err
		case len(topics) == 0:
			return fmt.Errorf("no deleted topic %s%s is kept: see 'barnabas topic list --deleted' and the setting deleted.topic.retention.ms%s",
				phrase.Printable(name), phrase.If(hasID, " with this id"), phrase.If(cmd.Name() == "purge" && !hasID, trimAdvice(name)))
		case len(topics) > 1:
			return cmp.Or(printDeleted(cmd.ErrOrStderr(), topics), fmt.Errorf("%d deleted topics are named %s: choose one with --id", len(topics), name))
		}
		return run(cmd, topics[0])
	})
	cmd.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return f.CompleteFrom(func(ctx context.Context, a *admin.Client) (names []string, _ error) {
			topics, err := undelete.List(ctx, a.Cluster())
			for _, t := range topics {
				names = append(names, t.Name)
			}
			return slices.Compact(names), err
		})
	}
	return cmd
}

// trimAdvice is for a user who expects "topic purge" to empty a live topic, as it does in other tools.
func trimAdvice(name string) string {
	return fmt.Sprintf("\nTo delete the records of a live topic: barnabas topic trim %s --all", phrase.ShellWord(name))
}

func newTopicUndeleteCmd(f *connect.Flags) *cobra.Command {
	var as string
	var allowsNewReaders, replaces bool
	cmd := deletedTopicCommand(f, &cobra.Command{
		Use:         "undelete NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Bring back a deleted topic with its records, settings and group offsets",
		Long: `Bring back a topic that was deleted less than deleted.topic.retention.ms ago, with its records at their offsets, its settings
and its consumer groups' offsets. The topic gets a new id. Stop its clients first.

The command waits for the partitions' leaders until --timeout. It fails, naming the partitions, if some are still offline or may
lack records. The topic exists nonetheless.`,
		Example: "  barnabas topic undelete letters\n  barnabas topic undelete letters --as letters-old",
	}, func(cmd *cobra.Command, t undelete.Topic) error {
		name := t.Name
		if cmd.Flags().Changed("as") {
			name = as
		}
		var options []kepttopics.Option
		if allowsNewReaders {
			options = append(options, kepttopics.AllowNewReaders)
		}
		if replaces {
			options = append(options, kepttopics.Replace)
		}
		r, err := connect.Query(cmd.Context(), f, connect.RetryFailover, func(ctx context.Context, a *admin.Client) (undelete.Result, error) {
			return undelete.Restore(ctx, a.Cluster(), t, name, options...)
		})
		if errors.Is(err, wire.TopicAlreadyExists) {
			return fmt.Errorf("topic %s exists: take its place with --replace, or choose another name with --as", name)
		} else if err != nil {
			return fmt.Errorf("undelete %s: %w", t.Name, err)
		}
		cmdline.Warn(cmd, r.Warnings()...)
		return errors.Join(f.Printf(cmd, r, "undeleted %s%s\n", t.Name, phrase.If(name != t.Name, " as "+name)), r.Shortfall())
	})
	cmd.Flags().StringVar(&as, "as", "", "give the topic another `NAME`")
	cmd.Flags().BoolVar(&replaces, "replace", false, "if a topic has the name, delete it in the same step; it can be undeleted in turn")
	cmd.Flags().BoolVar(&allowsNewReaders, "allow-new-readers", false, "undelete even if the ACLs now admit users who could not read the topic")
	return cmd
}

func newTopicPurgeCmd(f *connect.Flags) *cobra.Command {
	var yes bool
	cmd := deletedTopicCommand(f, &cobra.Command{
		Use:         "purge NAME",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Erase a deleted topic now, so that it cannot be undeleted",
		Long:        `Erase a deleted topic now, so that it cannot be undeleted. To delete the records of a live topic, use "barnabas topic trim".`,
		Example:     "  barnabas topic purge letters",
	}, func(cmd *cobra.Command, t undelete.Topic) error {
		size := units.FormatBytes(float64(t.Bytes))
		if t.Uncounted != nil {
			size = fmt.Sprintf("at least %s; %s", size, incomplete.Because(t.Uncounted))
		}
		what := fmt.Sprintf("this erases the deleted topic %s (%s) for good", t.Name, size)
		if err := cmdline.ConfirmDestructive(cmd, yes, what); err != nil {
			return err
		}
		purge := func(ctx context.Context, a *admin.Client) error { return undelete.Purge(ctx, a.Cluster(), t) }
		if err := f.Call(cmd.Context(), connect.RetryFailover, purge); err != nil {
			return fmt.Errorf("purge %s: %w", t.Name, err)
		}
		return f.Printf(cmd, map[string]any{"topic": t.Name, "id": t.ID, "purged": true}, "purged %s\n", t.Name)
	})
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}
