package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func newTopicCmd() *cobra.Command {
	f := new(clientFlags)
	cmd := &cobra.Command{
		Use:   "topic",
		Short: "Create, list, describe, alter, trim and delete topics",
		Example: `  barnabas topic create letters -p 12
  barnabas topic describe letters`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f.add(cmd)
	cmd.AddCommand(newTopicCreateCmd(f), newTopicListCmd(f), newTopicDescribeCmd(f), newTopicAlterCmd(f),
		newTopicAddPartitionsCmd(f), newTopicTrimCmd(f), newTopicDeleteCmd(f))
	return cmd
}

// controller sends a request that changes the cluster.
func (f *clientFlags) controller(ctx context.Context, m *cluster.Map, req wire.Request) (wire.Response, error) {
	b, err := m.Controller(ctx)
	if err != nil {
		return nil, err
	}
	return b.Do(ctx, req)
}

func count(n int, what string) string { return plural(int64(n), what, what+"s") }

// plural is count for words that do not only take an s.
func plural(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

func newTopicListCmd(f *clientFlags) *cobra.Command {
	var internal bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List topics",
		Example: "  barnabas topic list\n  barnabas topic list --internal --json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.listTopics(cmd.Context(), cmd.OutOrStdout(), internal)
		},
	}
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	return cmd
}

// topicLine is one topic in lists.
type topicLine struct {
	Name       string `json:"topic"`
	ID         string `json:"id"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Internal   bool   `json:"internal"`
}

// allTopics returns all topics, including those for which a broker reports only the name, such as during creation.
func allTopics(ctx context.Context, a *admin.Client) ([]cluster.Topic, error) {
	topics, err := a.Topics(ctx)
	refused, err := outcomes(err)
	for of := range refused {
		name := strings.TrimPrefix(of, "topic ")
		topics = append(topics, cluster.Topic{Name: name, Internal: strings.HasPrefix(name, "__")})
	}
	slices.SortFunc(topics, func(a, b cluster.Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics, err
}

func (f *clientFlags) listTopics(ctx context.Context, out io.Writer, internal bool) error {
	lines := []topicLine{}
	err := f.administer(ctx, func(ctx context.Context, a *admin.Client) error {
		topics, err := allTopics(ctx, a)
		for _, t := range topics {
			if t.Internal && !internal {
				continue
			}
			l := topicLine{Name: t.Name, ID: t.ID.String(), Partitions: len(t.Partitions), Internal: t.Internal}
			if len(t.Partitions) > 0 {
				l.Replicas = len(t.Partitions[0].Replicas)
			}
			lines = append(lines, l)
		}
		return err
	})
	if err != nil {
		return err
	}
	if f.json {
		return json.NewEncoder(out).Encode(lines)
	}
	w := newColumns(out)
	fmt.Fprintln(w, "TOPIC\tPARTITIONS\tREPLICAS")
	for _, l := range lines {
		fmt.Fprintf(w, "%s\t%d\t%d\n", l.Name, l.Partitions, l.Replicas)
	}
	return w.Flush()
}

func newTopicDescribeCmd(f *clientFlags) *cobra.Command {
	return f.ofTopic(&cobra.Command{
		Use:     "describe NAME",
		Short:   "Show a topic's partitions and configuration overrides",
		Example: "  barnabas topic describe letters\n  barnabas topic describe letters --json",
	}, func(cmd *cobra.Command, name string) error {
		return f.describeTopic(cmd.Context(), cmd.OutOrStdout(), name)
	})
}

// topicDescription is what describe prints.
type topicDescription struct {
	Name     string            `json:"topic"`
	ID       string            `json:"id"`
	Internal bool              `json:"internal"`
	Configs  map[string]string `json:"configs"`
	// RetentionPercents holds log.retention.disk.percent for each node with replicas, where it is enabled and
	// applies to this topic.
	RetentionPercents map[model.NodeID]int `json:"retentionDiskPercent,omitempty"`
	Partitions        []partitionLine      `json:"partitions"`
}

type partitionLine struct {
	Partition int32          `json:"partition"`
	Leader    model.NodeID   `json:"leader"`
	Epoch     model.Epoch    `json:"leaderEpoch"`
	Replicas  []model.NodeID `json:"replicas"`
	InSync    []model.NodeID `json:"inSync"`
	Start     model.Offset   `json:"startOffset"`
	End       model.Offset   `json:"endOffset"`
	// Producer is the Dafka address of the producer that writes the partition, or under which the partition is
	// published.
	Producer string `json:"dafkaProducer,omitempty"`
	Err      string `json:"error,omitempty"`
}

func (f *clientFlags) describeTopic(ctx context.Context, out io.Writer, name string) error {
	ctx, cancel := f.bounded(ctx)
	defer cancel()
	m := f.open()
	defer m.Close()
	t, err := m.Topic(ctx, name)
	if err != nil {
		return err
	}
	d := topicDescription{Name: t.Name, ID: t.ID.String(), Internal: t.Internal}
	all, err := describeConfig(ctx, m, resource{kindTopic, name}, describeOptions{})
	if err != nil {
		return err
	}
	d.Configs = ownConfigs(resource{kindTopic, name}, all)
	if !t.Internal && deletes(all) {
		d.RetentionPercents = retentionPercents(ctx, m, t.Partitions)
	}
	producer := dafkaProducers(t.ID, d.Configs)
	starts := listOffsets(ctx, m, partitionsIn(name, indexesOf(t)), timeEarliest, readUncommitted)
	ends := listOffsets(ctx, m, partitionsIn(name, indexesOf(t)), timeLatest, readUncommitted)
	for i, p := range t.Partitions {
		l := partitionLine{
			Partition: p.Index, Leader: p.Leader, Epoch: p.Epoch, Replicas: p.Replicas, InSync: p.InSync, Producer: producer(p.Index),
		}
		l.Start, l.End = starts[i].offset, ends[i].offset
		if err := cmp.Or(starts[i].err, ends[i].err); err != nil {
			l.Err = err.Error()
		}
		d.Partitions = append(d.Partitions, l)
	}
	if f.json {
		return json.NewEncoder(out).Encode(d)
	}
	return d.print(out)
}

func (d *topicDescription) print(out io.Writer) error {
	fmt.Fprintf(out, "topic  %s\nid     %s\n", d.Name, d.ID)
	keys := make([]string, 0, len(d.Configs))
	for k := range d.Configs {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for _, k := range keys {
		if k != dafkaProducersKey { // It is shown with the partitions.
			fmt.Fprintf(out, "config %s=%s\n", k, d.Configs[k])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(d.RetentionPercents)) {
		fmt.Fprintf(out, "disk   node %d deletes the oldest segments above %d%% of its disks (log.retention.disk.percent)\n", id, d.RetentionPercents[id])
	}
	fmt.Fprintln(out)
	w := newColumns(out)
	dafka := slices.ContainsFunc(d.Partitions, func(p partitionLine) bool { return p.Producer != "" })
	fmt.Fprint(w, "PARTITION\tLEADER\tEPOCH\tREPLICAS\tIN SYNC\tSTART\tEND")
	if dafka {
		fmt.Fprint(w, "\tDAFKA PRODUCER")
	}
	fmt.Fprintln(w)
	for _, p := range d.Partitions {
		fmt.Fprintf(w, "%d\t%d\t%d\t%v\t%v\t%d\t%d", p.Partition, p.Leader, p.Epoch, p.Replicas, p.InSync, p.Start, p.End)
		if dafka {
			fmt.Fprintf(w, "\t%s", p.Producer)
		}
		fmt.Fprintln(w)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, p := range d.Partitions {
		if p.Err != "" {
			fmt.Fprintf(out, "partition %d: %s\n", p.Partition, p.Err)
		}
	}
	return nil
}

// ownConfigs are the settings that were made for r itself.
func ownConfigs(r resource, all []setting) map[string]string {
	out := make(map[string]string)
	for _, s := range all {
		if r.own(s) && s.Value != nil {
			out[s.Key] = *s.Value
		}
	}
	return out
}

// deletes reports whether a topic's old segments may be deleted.
func deletes(all []setting) bool {
	return slices.ContainsFunc(all, func(s setting) bool {
		return s.Key == "cleanup.policy" && s.Value != nil && strings.Contains(*s.Value, "delete")
	})
}

// retentionPercents queries log.retention.disk.percent on the nodes that host a topic. Kafka brokers lack the
// setting, and an unresponsive node already shows in the partition errors.
func retentionPercents(ctx context.Context, m *cluster.Map, partitions []cluster.Partition) map[model.NodeID]int {
	percents := map[model.NodeID]int{}
	asked := map[model.NodeID]bool{}
	for _, p := range partitions {
		for _, id := range p.Replicas {
			if asked[id] {
				continue
			}
			asked[id] = true
			if percent := retentionPercent(brokerSettings(ctx, m, id, diskPercentKey)); percent != nil {
				percents[id] = *percent
			}
		}
	}
	return percents
}
