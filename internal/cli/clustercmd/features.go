package clustercmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
)

type featureRow struct {
	Feature string `json:"feature"`
	Level   int16  `json:"level"`
	Min     int16  `json:"min"`
	Max     int16  `json:"max"`
}

func newClusterFeaturesCmd(f *connect.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "features",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show and raise feature levels, such as share.version",
		Long:        "Show the level of each feature, and the range of levels that the responding broker supports. Level 0 means that the feature is off.",
		Example:     "  barnabas cluster features",
		Args:        cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
				features, err := a.Features(ctx)
				if err != nil {
					return adminerr.First(err)
				}
				rows := []featureRow{}
				for _, name := range slices.Sorted(maps.Keys(features)) {
					rows = append(rows, featureRow{name, features[name].Level, features[name].Min, features[name].Max})
				}
				return f.Print(cmd.OutOrStdout(), rows, func(out io.Writer) error {
					return output.WriteRows(out, "FEATURE\tLEVEL\tMIN\tMAX", rows, func(w io.Writer, r featureRow) {
						fmt.Fprintf(w, "%s\t%d\t%d\t%d\n", output.OrDash(r.Feature), r.Level, r.Min, r.Max)
					})
				})
			})
		},
	}
	cmd.AddCommand(newFeaturesUpgradeCmd(f))
	return cmd
}

func newFeaturesUpgradeCmd(f *connect.Flags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:         "upgrade FEATURE=LEVEL...",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Raise feature levels",
		Long:        "Raise feature levels. Every node must support the new level, and nodes that do not can no longer join the cluster.",
		Example:     "  barnabas cluster features upgrade share.version=1 streams.version=1",
		Args:        cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			levels := map[string]int16{}
			for _, arg := range args {
				name, text, _ := strings.Cut(arg, "=")
				level, err := strconv.ParseUint(text, 10, 15)
				if err != nil || name == "" {
					return misuse.Errorf("%q: want FEATURE=LEVEL, such as share.version=1", arg)
				}
				levels[name] = int16(level)
			}
			q := cmdline.Question{Text: fmt.Sprintf("Set %s? Older releases may then be unable to join the cluster.", strings.Join(args, ", "))}
			if err := q.Pose(cmd, yes); err != nil {
				return err
			}
			return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return adminerr.First(a.Upgrade(ctx, levels)) })
		},
	}
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}
