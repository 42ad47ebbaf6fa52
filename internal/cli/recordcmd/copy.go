package recordcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
)

type copyFlags struct {
	transferFlags
	job           transfer.Copy
	keepSchemaIDs bool
}

// targetFlags are the connection flags that exist a second time for the target, with the prefix "to-".
var targetFlags = [][2]string{
	{"brokers", "bootstrap `brokers` of the target cluster (default: the source's cluster)"},
	{"cluster", "`name` of the target cluster in ~/.config/barnabas/config.yaml"},
	{"command-config", "client properties `file` of the target cluster"},
	{"registry", "`URL` of the target's schema registry, or none (default: that of its cluster)"},
}

// NewCopy returns the copy command.
func NewCopy() *cobra.Command {
	f := new(copyFlags)
	cmd := &cobra.Command{
		Use:         "copy SOURCE TARGET",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Copy a range of records to another topic or cluster",
		Long: `Copy committed records from one topic to another, up to the end that the source has when the command starts. The flags select
records as those of "barnabas consume" do. Keys, values, headers and timestamps are kept. A missing target is created.

Each key goes to the partition where its producers will write it. If both topics have the same number of partitions, records keep
theirs. If the numbers differ, or a key gets another schema ID, the keys of the two topics tell which partitioner to use. The target
gets the source's schemas, in their order. If the clusters have different registries, schema IDs are translated.

The copy stops before a record that it cannot place, or that the target's retention would delete, and says what would let it go on.

Run the same command again to resume after an interruption, or to copy what has been added since. For a continuous copy, see
"barnabas mirror".`,
		Example: `  barnabas copy letters archive
  barnabas copy letters archive --from-time -1h --filter '.value.pages > 3' --dry-run
  barnabas copy letters letters --cluster prod --to-cluster staging -p 0 -o 100:200 --rate 10MB`,
		Args:              cmdline.Args(cobra.ExactArgs(2)),
		ValidArgsFunction: f.CompleteMoreTopics,
		RunE:              f.run,
	}
	f.transferFlags.add(cmd)
	flags := cmd.Flags()
	for _, flag := range targetFlags {
		flags.String("to-"+flag[0], "", flag[1])
	}
	flags.IntVarP(&f.number, "number", "n", 0, "stop after this many records, 0 for no limit")
	flags.BoolVar(&f.job.KeepPartitions, "keep-partitions", false, "keep each record's partition even if its key belongs elsewhere")
	addPartitionerFlag(cmd, &f.job.Partitioner, "all keys")
	cmd.MarkFlagsMutuallyExclusive("partitioner", "keep-partitions")
	flags.BoolVar(&f.job.NewTimestamps, "new-timestamps", false, "give records the current time")
	flags.BoolVar(&f.keepSchemaIDs, "keep-schema-ids", false, "copy schema IDs as they are, whatever they mean in the target's registry")
	flags.BoolVar(&f.job.DryRun, "dry-run", false, "count the records and say what would be created, but change nothing")
	flags.BoolVar(&f.job.Again, "again", false, "start over, and copy the records of earlier runs again")
	return cmd
}

// addPartitionerFlag takes the records to which the flag applies.
func addPartitionerFlag(cmd *cobra.Command, p *writer.Partitioner, records string) {
	cmd.Flags().Var(p, "partitioner", "place "+records+" as this client does: java, librdkafka or sarama (default: as the topics' keys show, or else java)")
	cmdline.CompleteFlag(cmd, "partitioner", cmdline.Words(writer.PartitionerNames()...))
}

// target returns the connection of the target, which is the source's unless a flag names another cluster.
func (f *copyFlags) target(cmd *cobra.Command) (to *connect.Flags, isElsewhere bool, err error) {
	flags := cmd.Flags()
	if !flags.Changed("to-brokers") && !flags.Changed("to-cluster") && !flags.Changed("to-command-config") {
		same := f.Flags
		same.Registry = cmp.Or(flags.Lookup("to-registry").Value.String(), same.Registry)
		return &same, false, nil
	}
	// The target's flags are resolved by the same rules as those of any command.
	to, other := new(connect.Flags), new(cobra.Command)
	to.Add(other)
	to.AddRegistryFlag(other)
	to.Timeout = f.Timeout
	for _, flag := range targetFlags {
		if given := flags.Lookup("to-" + flag[0]); given.Changed && err == nil {
			err = to.FlagSet.Set(flag[0], given.Value.String())
		}
	}
	if err == nil {
		err = other.PersistentPreRunE(cmd, nil)
	}
	if err == nil && !to.BrokersGiven {
		err = misuse.Errorf("it names no brokers: add --to-brokers")
	}
	if err != nil {
		return nil, false, fmt.Errorf("the target cluster: %w", err)
	}
	return to, true, nil
}

func (f *copyFlags) run(cmd *cobra.Command, topics []string) error {
	to, isElsewhere, err := f.target(cmd)
	if err != nil {
		return err
	}
	d, err := f.open(cmd, topics[0])
	if err != nil {
		return err
	}
	defer d.close()

	c := copyRun{copyFlags: f, session: d, target: to, isElsewhere: isElsewhere, topics: topics}

	// A copy cannot begin with some partitions, because a resumed copy reads only those of its stored progress. A dry run can count them.
	counted := 0
	countPart := func(found extents) error {
		if !f.job.DryRun || f.JSON || len(found) == counted {
			return nil
		}
		counted = len(found)
		return c.countPart(cmd.OutOrStdout(), found)
	}
	found, missing := d.gather(countPart)
	if missing != nil && len(found) == 0 {
		return missing
	}
	if missing != nil {
		return cmp.Or(countPart(found), missing)
	}

	ranges, err := d.ranges(found)
	if err != nil {
		return err
	}
	f.showProgress(cmd, d)
	result, err := c.transfer(ranges, false)
	if err != nil && result.Records > 0 && !f.job.DryRun {
		d.note("copied %s; %s", describeAmount(result), result.Advice)
	}
	if err != nil {
		return to.Explain(d.ctx, d.explain(err), checkTopics(topics[1], f.options.ProgressTopic))
	}
	f.timeField.report(d)
	verb := map[bool]string{false: "copied", true: "would copy"}[f.job.DryRun]
	return f.Printf(cmd, result, "%s %s from %s to %s\n", verb, describeAmount(result), topics[0], topics[1])
}

func describeAmount(result transfer.CopyResult) string {
	return fmt.Sprintf("%s (%s)", phrase.Count(int(result.Records), "record"), units.FormatBytes(float64(result.Bytes)))
}

// copyRun is a copy whose source is open.
type copyRun struct {
	*copyFlags
	session     *session
	target      *connect.Flags
	isElsewhere bool
	topics      []string
}

// countPart prints what a dry run finds in the partitions that have responded.
func (r copyRun) countPart(out io.Writer, found extents) error {
	// A count of all partitions may follow, which reads these records again.
	failures, withoutTime, incomplete := r.filter.failures, r.timeField.withoutTime, r.incomplete
	defer func() { r.filter.failures, r.timeField.withoutTime, r.incomplete = failures, withoutTime, incomplete }()

	ranges, err := r.session.ranges(found)
	if err != nil {
		return err
	}
	if result, _ := r.transfer(ranges, true); result.Records > 0 { // The missing partitions are the failure to report.
		fmt.Fprintf(out, "would copy at least %s from %s to %s\n", describeAmount(result), r.topics[0], r.topics[1])
	}
	return nil
}

func (r copyRun) transfer(ranges []browse.Range, lacksPartitions bool) (transfer.CopyResult, error) {
	f, d, to, topics := r.copyFlags, r.session, r.target, r.topics
	m := to.Open()
	defer m.Close()
	c := f.job
	c.Options, c.Source, c.Target = f.options, transfer.Endpoint{Cluster: d.m, Topic: topics[0]}, transfer.Endpoint{Cluster: m, Topic: topics[1]}
	c.Ranges, c.Limit, c.Selection = ranges, int64(f.number), f.selection()
	c.LacksPartitions = lacksPartitions
	if f.hasFilter() {
		c.Match = d.selects
	}
	isBuiltIn := f.Registry == "" || f.Registry == connect.NoRegistry
	if isShared := f.Registry == to.Registry && (!r.isElsewhere || !isBuiltIn); !f.keepSchemaIDs {
		c.Registries = transfer.Registries{
			Source: d.view.Registry, Target: registryOf(d.ctx, to, m, d.notes), AreSame: isShared, Keys: d.view.Keys, Values: d.view.Values,
		}
	}
	defer d.clearProgress()
	return c.Run(d.ctx)
}

// selection describes the flags that make one copy another.
func (f *copyFlags) selection() string {
	t := &f.timeField
	return fmt.Sprintf("%v %q", slices.Sorted(slices.Values(f.partitions)), append([]string{f.from, f.to, f.filter.text, t.field, t.start, t.end}, f.offsets...))
}
