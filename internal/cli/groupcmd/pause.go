package groupcmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
)

func newGroupPauseCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "pause GROUP", Short: "Stop a group from reading, while its consumers keep running",
		Annotations: cmdline.Declare(cmdline.Changes),
		Long: `Revoke all partitions of a group's members, in an ordinary rebalance. The members commit what they have done, and stay in the
group. The pause lasts until "barnabas group resume", also for new members, and the group's offsets do not expire meanwhile.

The command returns when all members have let go. After --timeout, it names those that have not, and fails; the group stays paused.
Consumers that assign their own partitions are no members, and read on.`,
		Example: "  barnabas group pause billing",
	}
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
			warnings, err := groups.Pause(ctx, a, group)
			cmdline.Warn(cmd, warnings...)
			if err == nil {
				cmd.PrintErrf("group %s is paused, and no member owns a partition\n", phrase.Printable(group))
			}
			return err
		})
	})
}

func newGroupResumeCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "resume GROUP", Short: "Let a paused group read again",
		Annotations: cmdline.Declare(cmdline.Changes),
		Long:        "End a group's pause. Its members get partitions in the next rebalance, and continue at the committed offsets.",
		Example:     "  barnabas group resume billing",
	}
	return f.GroupCommand(cmd, func(cmd *cobra.Command, group string) error {
		return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
			switch err := groups.Resume(ctx, a, group); {
			case errors.Is(err, groups.ErrNotPaused):
				cmd.PrintErrf("group %s was not paused\n", phrase.Printable(group))
			case errors.Is(err, groups.ErrResumeNeedsRebalance):
				cmdline.Warn(cmd, err.Error())
			case err != nil:
				return err
			default:
				cmd.PrintErrf("group %s is resumed\n", phrase.Printable(group))
			}
			return nil
		})
	})
}
