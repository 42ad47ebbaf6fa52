package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/facts"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/nodestatus"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/notes"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/ops/reading/topicstats"
	"github.com/barnabas-log/barnabas/model"
)

func newTopicDescribeCmd(f *connect.Flags) *cobra.Command {
	return f.TopicsCommand(&cobra.Command{
		Use:         "describe {NAME | PATTERN}…",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Show a topic's partitions and configuration overrides",
		Long: `Show a topic's configuration overrides, record count, size, retention and partitions. Notes on standard error explain open
transactions, rejected records, and why retention or compaction has not removed records yet.

A pattern has *, ? or [a-z], and matches no internal topic. With a pattern or several names, --json prints an array.`,
		Example: "  barnabas topic describe letters\n  barnabas topic describe letters --json\n  barnabas topic describe 'orders.*'",
	}, func(cmd *cobra.Command, words []string) error {
		err := describeTopics(cmd, f, words)
		if !incomplete.IsPartial(err) {
			return err
		}

		// The read waits for its gaps as for failures, but the command succeeds without them.
		var missing incomplete.List
		missing.Warn("", err)
		return connect.ReportGaps(cmd.ErrOrStderr(), missing.Err())
	})
}

func describeTopics(cmd *cobra.Command, f *connect.Flags, words []string) error {
	if len(words) == 1 && !connect.IsPattern(words[0]) {
		return connect.Reading[*topicDescription]{
			Read: func(ctx context.Context, a *admin.Client) (*topicDescription, error) {
				all, err := describeAll(ctx, a, words, words)
				if len(all) == 0 {
					return nil, err
				}
				return all[0], err
			},
			Show:    printDescription,
			Remarks: func(d *topicDescription) []string { return d.Notes.Lines() },
			Retries: connect.RetryFailover, AcceptsGaps: true,
		}.Run(cmd, f)
	}

	names, err := f.ExpandTopics(cmd.Context(), words)
	if err != nil {
		return err
	}
	return readingOfSeveral(names, words).Run(cmd, f)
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
	Notes             notes.List           `json:"notes"`
	topicFigures
}

type partitionLine struct {
	Partition int32          `json:"partition"`
	Leader    model.NodeID   `json:"leader"`
	Epoch     model.Epoch    `json:"leaderEpoch"`
	Replicas  []model.NodeID `json:"replicas"`
	InSync    []model.NodeID `json:"inSync"`
	Start     model.Offset   `json:"startOffset"`
	End       model.Offset   `json:"endOffset"`
	// Adding are those of Replicas that a reassignment is still adding.
	Adding []model.NodeID `json:"adding,omitempty"`
	// RemoteBytes is the size of the records in remote storage. It is nil unless the topic is tiered and the size is known.
	RemoteBytes *int64 `json:"remoteBytes,omitempty"`
	// Producer is the Dafka address of the producer that writes the partition, or under which the partition is
	// published.
	Producer string `json:"dafkaProducer,omitempty"`
	Err      string `json:"error,omitempty"`
}

// topicFacts is what the cluster says about some topics.
type topicFacts struct {
	settings map[string][]dynconfig.Setting
	logs     topicstats.Logs
	// offsetErrors has the causes of missing offsets, by names such as "letters-3".
	offsetErrors map[string]error
	sizes        topicstats.Sizes
	moving       map[model.Partition]admin.Reassignment
	percents     map[model.NodeID]int
}

// describeBatch returns descriptions that may have gaps. It sends each node a few requests for all topics together.
func describeBatch(ctx context.Context, a *admin.Client, topics []cluster.Topic, settings map[string][]dynconfig.Setting) ([]*topicDescription, error) {
	read := topicFacts{settings: settings}
	var parts []model.Partition
	var deleting []cluster.Partition
	for _, t := range topics {
		parts = append(parts, lookup.Partitions(t.Name, lookup.Indexes(t))...)
		if read.deletesSegments(t) {
			deleting = append(deleting, t.Partitions...)
		}
	}

	// In sequence, each lookup would wait for a silent node.
	var percentsErr, offsetsErr error
	var asking sync.WaitGroup
	asking.Go(func() { read.percents, percentsErr = retentionPercents(ctx, a, deleting) })
	asking.Go(func() { read.sizes = readSizes(ctx, a, topics) })
	asking.Go(func() { read.logs.HasMarkers = readMarkers(ctx, a, parts) })
	read.moving = lookup.Reassignments(ctx, a, topics...)
	read.logs.Starts, read.logs.Ends, offsetsErr = lookup.Ranges(ctx, a, "the offsets", parts)
	read.offsetErrors = causesByResource(offsetsErr)
	asking.Wait()

	var missing incomplete.List
	missing.Add("the offsets", offsetsErr)
	missing.Add(dynconfig.DiskPercentKey, percentsErr)
	missing.Warn("the size", read.sizes.Gaps(topics...))
	all := make([]*topicDescription, len(topics))
	for i, t := range topics {
		all[i] = descriptionOf(t, &read)
	}
	parallel.For(tieredAtOnce, len(all), func(i int) { all[i].addRemoteSizes(ctx, a, all[i].responsivePart(topics[i])) })
	found := facts.Topics(ctx, snapshot.Prompt(a), topics...) // The notes say which partitions they lack.
	for _, d := range all {
		d.Notes = found[d.Name]
	}
	return all, missing.Err()
}

// tieredAtOnce bounds the requests for sizes in remote storage that are in flight.
const tieredAtOnce = 32

func (f *topicFacts) deletesSegments(t cluster.Topic) bool {
	return !t.Internal && strings.Contains(dynconfig.Values(f.settings[t.Name])["cleanup.policy"], "delete")
}

func descriptionOf(t cluster.Topic, read *topicFacts) *topicDescription {
	settings := read.settings[t.Name]
	d := &topicDescription{Name: t.Name, ID: t.ID.String(), Internal: t.Internal, Configs: overrides(dynconfig.OfTopic(t.Name), settings)}
	d.addPartitions(t, read)
	if read.deletesSegments(t) {
		d.RetentionPercents = maps.Clone(read.percents)
		maps.DeleteFunc(d.RetentionPercents, func(id model.NodeID, _ int) bool {
			return !slices.ContainsFunc(t.Partitions, func(p cluster.Partition) bool { return hostsOnline(id, p) })
		})
	}
	d.topicFigures = figuresOf(t, settings, read.logs, read.sizes)
	return d
}

func hostsOnline(id model.NodeID, p cluster.Partition) bool {
	return slices.Contains(p.Replicas, id) && !slices.Contains(p.Offline, id)
}

func (d *topicDescription) addPartitions(t cluster.Topic, read *topicFacts) {
	parts := lookup.Partitions(t.Name, lookup.Indexes(t))
	producer := dafkaProducers(t.ID, d.Configs)
	for i, p := range t.Partitions {
		l := partitionLine{
			Partition: p.Index, Leader: p.Leader, Epoch: p.Epoch, Replicas: p.Replicas, InSync: p.InSync, Producer: producer(p.Index),
			Start: offsetOrUnknown(read.logs.Starts, parts[i]), End: offsetOrUnknown(read.logs.Ends, parts[i]), Adding: read.moving[parts[i]].Adding,
		}
		if cause := read.offsetErrors[parts[i].String()]; cause != nil {
			l.Err = fmt.Sprintf("offsets of %s: %v", parts[i], cause)
		}
		d.Partitions = append(d.Partitions, l)
	}
}

// causesByResource returns the failures in an error of package incomplete, by names such as "letters-3".
func causesByResource(err error) map[string]error {
	causes := map[string]error{}
	if missing, ok := errors.AsType[*incomplete.Error](err); ok {
		for _, failure := range missing.Unwrap() {
			if e, ok := errors.AsType[*admin.Error](failure); ok {
				causes[e.Of] = e.Err
			}
		}
	}
	return causes
}

// responsivePart returns the topic with only those partitions whose leaders have responded, and are worth asking again.
func (d *topicDescription) responsivePart(t cluster.Topic) cluster.Topic {
	var responsive []cluster.Partition
	for i, p := range t.Partitions {
		if d.Partitions[i].Err == "" {
			responsive = append(responsive, p)
		}
	}
	t.Partitions = responsive
	return t
}

func (d *topicDescription) addRemoteSizes(ctx context.Context, a *admin.Client, t cluster.Topic) {
	if !config.IsTiered(d.Configs) {
		return
	}
	sizes := lookup.RemoteSizes(ctx, a.Cluster(), t)
	for i, l := range d.Partitions {
		if size, ok := sizes[l.Partition]; ok {
			d.Partitions[i].RemoteBytes = &size
		}
	}
}

func printDescription(out io.Writer, d *topicDescription) error {
	fmt.Fprintf(out, "topic  %s\nid     %s\n", d.Name, d.ID)
	for _, k := range slices.Sorted(maps.Keys(d.Configs)) {
		if k != config.DafkaProducers { // This setting is shown in the partition table instead.
			fmt.Fprintf(out, "config %s=%s\n", k, phrase.Printable(d.Configs[k]))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(d.RetentionPercents)) {
		fmt.Fprintf(out, "disk   node %d deletes the oldest segments above %d%% of its disks (log.retention.disk.percent)\n", id, d.RetentionPercents[id])
	}
	d.printRemoteSize(out)
	d.printFigures(out)
	fmt.Fprintln(out)
	dafka := slices.ContainsFunc(d.Partitions, func(p partitionLine) bool { return p.Producer != "" })
	head := "PARTITION\tLEADER\tEPOCH\tREPLICAS\tISR\tSTART OFFSET\tEND OFFSET" + phrase.If(dafka, "\tDAFKA PRODUCER")
	err := output.WriteRows(out, head, d.Partitions, func(w io.Writer, p partitionLine) {
		fmt.Fprintf(w, "%d\t%d\t%d\t%v\t%v\t%s\t%s", p.Partition, p.Leader, p.Epoch, p.Replicas, p.InSync, output.Number(p.Start), output.Number(p.End))
		if dafka {
			fmt.Fprintf(w, "\t%s", p.Producer)
		}
		fmt.Fprintln(w)
	})
	if err != nil {
		return err
	}
	for _, p := range d.Partitions {
		if len(p.Adding) > 0 {
			fmt.Fprintf(out, "partition %d: a reassignment is adding the replicas %v\n", p.Partition, p.Adding)
		}
	}
	return nil
}

// printRemoteSize prints the total size in remote storage, if that of any partition is known.
func (d *topicDescription) printRemoteSize(out io.Writer) {
	total, known := int64(0), 0
	for _, p := range d.Partitions {
		if p.RemoteBytes != nil {
			total, known = total+*p.RemoteBytes, known+1
		}
	}
	if known > 0 {
		fmt.Fprintf(out, "remote %s in remote storage%s\n", units.FormatBytes(float64(total)),
			phrase.If(known < len(d.Partitions), fmt.Sprintf(" (%d of %d partitions)", known, len(d.Partitions))))
	}
}

// overrides returns the settings that are set on r itself, not inherited.
func overrides(r dynconfig.Resource, all []dynconfig.Setting) map[string]string {
	isInherited := func(s dynconfig.Setting) bool { return !r.Overrides(s) }
	return dynconfig.Values(slices.DeleteFunc(slices.Clone(all), isInherited))
}

// retentionPercents queries log.retention.disk.percent on the live nodes that host a topic. Kafka brokers lack the setting, and not
// every user may read it, so only an outage is a gap.
func retentionPercents(ctx context.Context, a *admin.Client, partitions []cluster.Partition) (map[model.NodeID]int, error) {
	hosts := map[admin.Resource]model.NodeID{}
	for _, p := range partitions {
		for _, id := range p.Replicas {
			if hostsOnline(id, p) {
				hosts[admin.Resource{Kind: admin.BrokerResource, Name: fmt.Sprint(id)}] = id
			}
		}
	}
	inOrder := slices.SortedFunc(maps.Keys(hosts), func(x, y admin.Resource) int { return cmp.Compare(hosts[x], hosts[y]) })
	found, err := a.DescribeConfigs(ctx, inOrder, dynconfig.DiskPercentKey)

	percents := map[model.NodeID]int{}
	for host, settings := range found {
		values := map[string]string{}
		for _, s := range settings {
			if s.Value != nil {
				values[s.Name] = *s.Value
			}
		}
		if percent := nodestatus.RetentionPercent(values); percent != nil {
			percents[hosts[host]] = *percent
		}
	}
	return percents, incomplete.Outages(dynconfig.DiskPercentKey, err)
}
