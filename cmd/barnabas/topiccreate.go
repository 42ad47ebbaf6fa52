package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/wire"
)

func newTopicCreateCmd(f *clientFlags) *cobra.Command {
	var (
		partitions  int32
		replicas    int16
		configs     []string
		ifNotExists bool
	)
	cmd := &cobra.Command{
		Use:   "create NAME…",
		Short: "Create topics",
		Example: `  barnabas topic create letters
  barnabas topic create letters -p 12 -c retention.ms=7d -c compression.type=zstd
  barnabas topic create letters parcels --if-not-exists`,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			pairs, err := parseSettings("--config", configs)
			if err != nil {
				return err
			}
			settings := map[string]string{}
			for _, c := range pairs {
				settings[c.key] = c.value
			}
			topics := make([]admin.NewTopic, len(names))
			for i, name := range names { // Admin treats 0 as the broker default, so an explicit 0 is sent as -2, which is rejected likewise.
				topics[i] = admin.NewTopic{Name: name, Partitions: cmp.Or(partitions, -2), Replicas: cmp.Or(replicas, -2), Config: settings}
			}
			return f.createTopics(cmd, topics, ifNotExists)
		},
	}
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", -1, "number of partitions, -1 for the broker's num.partitions")
	cmd.Flags().Int16VarP(&replicas, "replicas", "r", -1, "replication factor, -1 for the broker's default.replication.factor")
	cmd.Flags().StringArrayVarP(&configs, "config", "c", nil, "topic setting, `key=value`; times and sizes may have units: 7d, 64MiB; may be repeated")
	cmd.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "succeed without changes if the topic already exists")
	complete(cmd, "config", f.completeTopicConfig)
	return cmd
}

// createTopics creates the topics and reports the result for each.
func (f *clientFlags) createTopics(cmd *cobra.Command, topics []admin.NewTopic, ifNotExists bool) error {
	var made []admin.Created
	var refused map[string]error
	err := f.administer(cmd.Context(), func(ctx context.Context, a *admin.Client) (err error) {
		made, err = a.Create(ctx, topics...)
		refused, err = outcomes(err)
		return err
	})
	if err != nil {
		return err
	}
	var errs []error
	said := map[string]bool{} // A topic named twice is reported once.
	for _, t := range topics {
		if said[t.Name] {
			continue
		}
		said[t.Name] = true
		err := refused["topic "+t.Name]
		switch i := slices.IndexFunc(made, func(m admin.Created) bool { return m.Name == t.Name }); {
		case i >= 0:
			err = f.showCreated(cmd.OutOrStdout(), made[i])
		case ifNotExists && errors.Is(err, wire.TopicAlreadyExists):
			err = f.showExists(cmd.OutOrStdout(), t.Name)
		case err != nil:
			err = fmt.Errorf("create %s: %w", t.Name, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (f *clientFlags) showCreated(out io.Writer, t admin.Created) error {
	if f.json {
		return json.NewEncoder(out).Encode(map[string]any{"topic": t.Name, "id": t.ID.String(), "partitions": t.Partitions, "replicas": t.Replicas})
	}
	_, err := fmt.Fprintf(out, "created %s: %s\n", t.Name, count(int(t.Partitions), "partition"))
	return err
}

func (f *clientFlags) showExists(out io.Writer, name string) error {
	if f.json {
		return json.NewEncoder(out).Encode(map[string]any{"topic": name, "created": false})
	}
	_, err := fmt.Fprintf(out, "%s exists\n", name)
	return err
}
