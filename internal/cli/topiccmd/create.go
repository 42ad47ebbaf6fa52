package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/wire"
)

func newTopicCreateCmd(f *connect.Flags) *cobra.Command {
	var (
		partitions  int32
		replicas    int16
		configs     []string
		ifNotExists bool
	)
	cmd := &cobra.Command{
		Use:         "create NAME…",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Create topics",
		Example: `  barnabas topic create letters
  barnabas topic create letters -p 12 -c retention.ms=7d -c compression.type=zstd
  barnabas topic create letters parcels --if-not-exists`,
		Args: cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			pairs, err := cmdline.ParseSettings("--config", configs)
			if err != nil {
				return err
			}
			settings := map[string]string{}
			for _, c := range pairs {
				settings[c.Key] = c.Value
			}
			topics := make([]admin.NewTopic, len(names))
			for i, name := range names { // The admin client treats 0 as the broker's default. An explicit 0 is therefore sent as -2, which the broker rejects as it would reject 0.
				topics[i] = admin.NewTopic{Name: name, Partitions: cmp.Or(partitions, -2), Replicas: cmp.Or(replicas, -2), Config: settings}
			}
			return createTopics(cmd, f, topics, ifNotExists)
		},
	}
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", -1, "number of partitions, -1 for the broker's num.partitions")
	cmd.Flags().Int16VarP(&replicas, "replication-factor", "r", -1, "replication factor, -1 for the broker's default.replication.factor")
	cmd.Flags().StringArrayVarP(&configs, "config", "c", nil, "topic setting, `key=value`; times and sizes may have units: 7d, 64MiB; may be repeated")
	cmd.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "succeed without changes if the topic already exists")
	cmdline.Alias(cmd.Flags(), "replication-factor", "replicas")
	cmdline.Alias(cmd.Flags(), "config", "topic-config")
	cmdline.ArgumentFlag(cmd, "topic", "t")
	cmdline.CompleteFlag(cmd, "config", cmdline.CompleteTopicConfig)
	return cmd
}

// createTopics creates the topics and reports the result for each.
func createTopics(cmd *cobra.Command, f *connect.Flags, topics []admin.NewTopic, ifNotExists bool) error {
	var created []admin.Created
	var rejected map[string]error
	err := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) (err error) {
		created, err = a.CreateAndDescribeTopics(ctx, topics...)
		rejected, err = adminerr.Split(err)
		return err
	})
	if err != nil {
		return err
	}
	var errs []error
	reported := map[string]bool{} // A topic named twice is reported once.
	for _, t := range topics {
		if reported[t.Name] {
			continue
		}
		reported[t.Name] = true
		err := rejected["topic "+t.Name]
		switch i := slices.IndexFunc(created, func(m admin.Created) bool { return m.Name == t.Name }); {
		case i >= 0:
			cmdline.Warn(cmd, f.Assess(cmd.Context(), consequences.CreateTopic(t)).All()...)
			err = showCreated(cmd.OutOrStdout(), f, created[i])
		case ifNotExists && errors.Is(err, wire.TopicAlreadyExists), errors.Is(err, admin.ErrRepeated):
			err = output.PrintResult(cmd.OutOrStdout(), f.JSON, map[string]any{"topic": t.Name, "created": false}, "%s exists\n", t.Name)
		case err != nil:
			err = fmt.Errorf("create %s: %w", t.Name, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func showCreated(out io.Writer, f *connect.Flags, t admin.Created) error {
	result := map[string]any{"topic": t.Name, "id": t.ID.String(), "partitions": t.Partitions, "replicas": t.Replicas}
	if t.Partitions < 0 { // The broker reveals the number only to a user who may describe the topic's settings.
		return output.PrintResult(out, f.JSON, result, "created %s\n", t.Name)
	}
	return output.PrintResult(out, f.JSON, result, "created %s: %s\n", t.Name, phrase.Count(int(t.Partitions), "partition"))
}
