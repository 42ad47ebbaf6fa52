package topiccmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/configcmd"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/moves"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
)

func newTopicAlterCmd(f *connect.Flags) *cobra.Command {
	var configs, unset []string
	var dryRun, yes bool
	var partitions int32
	var factor int
	cmd := f.TopicCommand(&cobra.Command{
		Use:         "alter NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Aliases:     []string{"alter-config"},
		Short:       "Change a topic's settings",
		Long:        "Change a topic's settings atomically: if one is rejected, none is changed. See also 'config set topic', which can edit lists.",
		Example: `  barnabas topic alter letters -c retention.ms=7d -c cleanup.policy=compact
  barnabas topic alter letters --unset retention.ms`,
	}, func(cmd *cobra.Command, name string) error {
		a := &dynconfig.Alteration{Unset: unset, DryRun: dryRun}
		var err error
		if a.Set, err = cmdline.ParseSettings("--config", configs); err != nil {
			return err
		}
		setsPartitions, setsFactor := cmd.Flags().Changed("partitions"), cmd.Flags().Changed("replication-factor")
		switch {
		case setsPartitions && setsFactor || (setsPartitions || setsFactor) && !a.IsEmpty():
			return misuse.Errorf("settings, --partitions and --replication-factor cannot change atomically: alter one at a time")
		case setsPartitions:
			return addPartitions(cmd, f, name, partitions, dryRun, yes)
		case setsFactor:
			return setReplicationFactor(cmd, f, &moves.Flags{DryRun: dryRun, Yes: yes}, []string{name}, factor)
		case a.IsEmpty():
			return misuse.Errorf("nothing to alter: want -c key=value or --unset key")
		}
		return configcmd.Alter(cmd, f, dynconfig.Resource{Kind: dynconfig.Topic, Name: name}, a, yes)
	})
	cmd.Flags().StringArrayVarP(&configs, "config", "c", nil, "topic setting, `key=value`; times and sizes may have units: 7d, 64MiB; may be repeated")
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "`key` of a setting to reset to its default; may be repeated")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check only")
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", 0, "new total number of partitions, as in add-partitions")
	cmd.Flags().IntVarP(&factor, "replication-factor", "r", 0, "new replication factor, as in set-replication-factor")
	// Help shows one way for each task, and these two have their own commands.
	cmd.Flags().Lookup("partitions").Hidden = true
	cmd.Flags().Lookup("replication-factor").Hidden = true
	cmdline.Alias(cmd.Flags(), "config", "set", "s")
	cmdline.Alias(cmd.Flags(), "unset", "delete", "d", "delete-config")
	cmdline.AddYesFlag(cmd, &yes)
	cmdline.CompleteFlag(cmd, "config", cmdline.CompleteTopicConfig)
	cmdline.CompleteFlag(cmd, "unset", func(_ *cobra.Command, have []string, _ string) ([]string, cobra.ShellCompDirective) {
		return configcmd.CompleteKeys(f, dynconfig.Resource{Kind: dynconfig.Topic, Name: strings.Join(have, "")}, "")
	})
	return cmd
}

func newTopicAddPartitionsCmd(f *connect.Flags) *cobra.Command {
	var total int32
	var dryRun, yes bool
	cmd := f.TopicCommand(&cobra.Command{
		Use:         "add-partitions NAME",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Increase the partition count of a topic",
		Long: `Increase the partition count of a topic. Existing records do not move, so new records with the same key may go to a different
partition, which affects consumers that rely on per-key ordering. The partition count cannot be reduced. For a compacted
topic with records, the command asks first, and a script needs --yes.`,
		Example: "  barnabas topic add-partitions letters -p 12    # 12 in total",
	}, func(cmd *cobra.Command, name string) error {
		if total < 1 {
			return misuse.Errorf("-p %d: want the new total number of partitions", total)
		}
		return addPartitions(cmd, f, name, total, dryRun, yes)
	})
	cmd.Flags().Int32VarP(&total, "partitions", "p", 0, "new total number of partitions")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check only")
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}

func addPartitions(cmd *cobra.Command, f *connect.Flags, name string, total int32, dryRun, yes bool) error {
	send := func(isCheck bool) error {
		return f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
			add := a.AddPartitions
			if isCheck {
				add = a.CheckPartitions
			}
			return adminerr.Wrap("add partitions to "+name, add(ctx, name, total))
		})
	}
	err := cmdline.Confirm(cmd, yes, func() (cmdline.Question, error) {
		if err := send(true); err != nil { // Do not warn about a change that the broker would reject.
			return cmdline.Question{}, err
		}
		report := f.Assess(cmd.Context(), consequences.AddPartitions(name))
		return cmdline.Question{Effects: report.All(), Basis: report.Basis, IsNeedless: dryRun || len(report.Risks) == 0}, nil
	})
	if err == nil && !dryRun {
		err = send(false)
	}
	if err != nil {
		return err
	}

	has := "has"
	if dryRun {
		has = "would have"
	}
	report := map[string]any{"topic": name, "partitions": total, "dryRun": dryRun}
	return f.Printf(cmd, report, "%s %s %s\n", name, has, phrase.Count(int(total), "partition"))
}
