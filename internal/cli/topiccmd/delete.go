package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
)

func newTopicDeleteCmd(f *connect.Flags) *cobra.Command {
	var yes bool
	cmd := f.TopicsCommand(&cobra.Command{
		Use:         "delete {NAME | PATTERN}…",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Delete topics and all their records",
		Long: `Delete topics and all their records. On a terminal the command lists them and asks first. In a script, a pattern needs --yes.

In a pattern, * matches any characters, ? one character, and [a-z] one from a range. Quote patterns so that the shell does not
expand them. Patterns never match Kafka's internal topics or _schemas.`,
		Example: "  barnabas topic delete letters\n  barnabas topic delete letters parcels --yes\n  barnabas topic delete 'test-*'",
	}, func(cmd *cobra.Command, words []string) error {
		names, err := f.ExpandTopics(cmd.Context(), words)
		if err != nil {
			return err
		}
		err = cmdline.Confirm(cmd, yes, func() (cmdline.Question, error) {
			report := f.Assess(cmd.Context(), consequences.DeleteTopics(names))
			return cmdline.Question{Effects: report.All(), Basis: report.Basis, NeedsYes: slices.ContainsFunc(words, connect.IsPattern)}, nil
		})
		if err != nil {
			return err
		}
		return deleteTopics(cmd, f, names)
	})
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}

// deleteTopics deletes the topics and reports the result for each.
func deleteTopics(cmd *cobra.Command, f *connect.Flags, names []string) error {
	rejected, err := connect.Query(cmd.Context(), f, connect.RetryFailover, func(ctx context.Context, a *admin.Client) (map[string]error, error) {
		return adminerr.Split(a.DeleteTopics(ctx, names...))
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range names {
		err := rejected["topic "+name]
		if err != nil {
			err = fmt.Errorf("delete %s: %w", name, err)
		} else {
			err = output.PrintResult(cmd.OutOrStdout(), f.JSON, map[string]any{"topic": name, "deleted": true}, "deleted %s\n", name)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
