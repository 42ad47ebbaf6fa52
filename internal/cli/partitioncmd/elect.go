package partitioncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// election holds the flags of partition elect.
type election struct {
	partitions           []int32
	unclean, dryRun, yes bool
}

func newPartitionElectCmd(f *connect.Flags) *cobra.Command {
	var e election
	cmd := &cobra.Command{
		Use:         "elect [TOPIC…]",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Run a preferred or an unclean leader election",
		Long: `Move leadership back to the preferred replica, for the named topics or for all.

With --unclean, end the wait of each partition that is offline or read-only, or whose follower rejects a truncation. The command shows the log end offset of every replica that is up, and the controller elects the most complete one. Records that exist only on replicas that are down are lost: those replicas set them aside when they return.`,
		Example: "  barnabas partition elect\n  barnabas partition elect --unclean --dry-run\n  barnabas partition elect letters -p 3 --unclean",
		RunE:    func(cmd *cobra.Command, topics []string) error { return elect(cmd, f, &e, topics) },
	}
	cmd.Flags().Int32SliceVarP(&e.partitions, "partition", "p", nil, "only the partition with this `number`; may be repeated")
	cmd.Flags().BoolVar(&e.unclean, "unclean", false, "elect leaders for offline partitions, accepting data loss")
	cmd.Flags().BoolVar(&e.dryRun, "dry-run", false, "show the partitions and their replicas, and elect nothing")
	cmdline.AddYesFlag(cmd, &e.yes)
	// These are the flags of kafka-leader-election.
	cmdline.ArgumentFlag(cmd, "topic", "t")
	cmdline.HiddenSwitch(cmd.Flags(), "all-topic-partitions", func() {}) // That is the default.
	cmdline.Hidden(cmd.Flags(), "election-type", func(kind string) error {
		if e.unclean = strings.EqualFold(kind, "unclean"); !e.unclean && !strings.EqualFold(kind, "preferred") {
			return errors.New("want preferred or unclean")
		}
		return nil
	})
	return cmd
}

// electable is a partition that needs an election.
type electable struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Leader    model.NodeID `json:"leader"`
	Replicas  []replicaEnd `json:"replicas"`
}

type replicaEnd struct {
	Node model.NodeID `json:"node"`
	// End is the log end offset, or nil if the replica is unavailable.
	End *int64 `json:"logEndOffset"`
}

// prepare returns the partitions that need an election. Only an unclean one is worth a question.
func (e *election) prepare(cmd *cobra.Command, f *connect.Flags, topics []string) ([]*electable, cmdline.Question, error) {
	found, err := e.read(cmd, f, topics)
	if err := connect.ReportGaps(cmd.ErrOrStderr(), err); err != nil || !e.unclean || e.dryRun || len(found) == 0 {
		return found, cmdline.About(), err
	}
	effect := fmt.Sprintf("an unclean election of %s loses the records that only unavailable replicas have, which is all of them if no replica is available", phrase.Count(len(found), "partition"))
	return found, cmdline.Question{
		Show:    func() error { return showElectable(cmd.ErrOrStderr(), found) },
		Effects: []string{effect}, NeedsYes: len(topics) == 0, Basis: basis.Of("the replicas", found),
	}, nil
}

func elect(cmd *cobra.Command, f *connect.Flags, e *election, topics []string) error {
	found, err := cmdline.Ask(cmd, e.yes, func() ([]*electable, cmdline.Question, error) { return e.prepare(cmd, f, topics) })
	if err != nil {
		return err
	}
	show := func(out io.Writer) error { return showElectable(out, found) }
	if e.dryRun || len(found) == 0 {
		return f.Print(cmd.OutOrStdout(), found, show)
	}
	var rejected error
	err = f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
		if rejected = e.run(ctx, a, found); len(topics) == 0 {
			rejected = withoutDeletedTopics(rejected)
		}
		return readLeaders(ctx, a, found)
	})
	if err == nil {
		err = f.Print(cmd.OutOrStdout(), found, show)
	}
	if rejected != nil {
		return rejected
	}
	return err
}

// read returns the partitions that need an election, with the log end offsets of their replicas. Its gaps are warnings.
func (e *election) read(cmd *cobra.Command, f *connect.Flags, names []string) ([]*electable, error) {
	found, err := connect.Query(cmd.Context(), f, connect.RetryFailover, func(ctx context.Context, a *admin.Client) ([]*electable, error) {
		return e.readPartitions(ctx, a, names, f.ControllerWait(cmd.OutOrStdout()))
	})
	if len(found) == 0 {
		return found, err
	}

	// This has a timeout of its own, because the wait for the controller may have used up the first.
	endsErr := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) error {
		return readLogEnds(ctx, snapshot.Patient().Prompt(a), found)
	})
	var missing incomplete.List
	missing.Add("", err)
	missing.Warn("the log end offsets", endsErr)
	return found, missing.Err()
}

// readPartitions returns the partitions that need an election, with a warning if there is no controller to keep their leaders up to date.
func (e *election) readPartitions(ctx context.Context, a *admin.Client, names []string, controllerWait time.Duration) ([]*electable, error) {
	topics, err := a.Topics(ctx, names...)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, controllerWait)
	defer cancel()
	var waiting map[model.Partition]bool
	var controllerErr error
	if e.unclean { // Without a response, as from a Kafka with ZooKeeper, only offline partitions are known to wait.
		waiting, controllerErr = health.WaitingWithLeader(ctx, a.Cluster())
	}
	found, err := e.find(topics, len(names) > 0, waiting)
	if err != nil {
		return nil, err
	}
	if !e.unclean && (e.dryRun || len(found) == 0) { // No election follows that would show whether the leaders are up to date.
		controllerErr = snapshot.CheckController(ctx, snapshot.Prompt(a))
	}

	var missing incomplete.List
	if incomplete.IsOutage(controllerErr) {
		missing.Warn("which partitions have lost their leader since", wire.NotController)
	}
	return found, missing.Err()
}

// find returns the selected partitions that need an election of this kind. areNamed says that the user has named the topics.
func (e *election) find(topics []cluster.Topic, areNamed bool, waiting map[model.Partition]bool) ([]*electable, error) {
	found := []*electable{}
	for _, t := range topics {
		if _, err := lookup.SelectPartitions(t, e.partitions); err != nil && areNamed {
			return nil, err
		}
		for _, p := range t.Partitions {
			needed := p.Leader != p.Replicas[0]
			if e.unclean {
				needed = p.Leader == model.NoNode || waiting[model.Partition{Topic: t.Name, Index: p.Index}]
			}
			if !needed || len(e.partitions) > 0 && !slices.Contains(e.partitions, p.Index) {
				continue
			}
			x := &electable{Topic: t.Name, Partition: p.Index, Leader: p.Leader}
			for _, id := range p.Replicas {
				x.Replicas = append(x.Replicas, replicaEnd{Node: id})
			}
			found = append(found, x)
		}
	}
	return found, nil
}

func (e *election) run(ctx context.Context, a *admin.Client, found []*electable) error {
	partitions := make([]model.Partition, len(found))
	for i, x := range found {
		partitions[i] = model.Partition{Topic: x.Topic, Index: x.Partition}
	}
	if e.unclean {
		return a.ElectUnclean(ctx, partitions...)
	}
	return a.ElectLeaders(ctx, partitions...)
}

// withoutDeletedTopics drops the errors for topics that were deleted after they were listed.
func withoutDeletedTopics(err error) error {
	failed, isList := errors.AsType[admin.Errors](err)
	if !isList {
		return err
	}
	if failed = slices.DeleteFunc(failed, func(e *admin.Error) bool { return errors.Is(e, wire.UnknownTopicOrPartition) }); len(failed) == 0 {
		return nil
	}
	return failed
}

// readLeaders updates the leaders after an election.
func readLeaders(ctx context.Context, a *admin.Client, found []*electable) error {
	topics, err := a.Topics(ctx)
	leaders := map[model.Partition]model.NodeID{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			leaders[model.Partition{Topic: t.Name, Index: p.Index}] = p.Leader
		}
	}
	for _, x := range found {
		if leader, ok := leaders[model.Partition{Topic: x.Topic, Index: x.Partition}]; ok {
			x.Leader = leader
		}
	}
	return err
}

// readLogEnds asks each broker once for the log end offsets of its replicas. A broker that is down leaves them nil. The gaps name the
// live brokers that do not respond, whose replicas the controller can still elect.
func readLogEnds(ctx context.Context, a *admin.Client, found []*electable) error {
	hosted := map[model.NodeID][]model.Partition{}
	for _, x := range found {
		for _, r := range x.Replicas {
			hosted[r.Node] = append(hosted[r.Node], model.Partition{Topic: x.Topic, Index: x.Partition})
		}
	}

	nodes := slices.Sorted(maps.Keys(hosted))
	ends, errs := make([]map[model.Partition]model.Offset, len(nodes)), make([]error, len(nodes))
	parallel.For(len(nodes), len(nodes), func(i int) { ends[i], errs[i] = a.LogEndOffsets(ctx, nodes[i], hosted[nodes[i]]...) })
	for _, x := range found {
		for i, r := range x.Replicas {
			if end, ok := ends[slices.Index(nodes, r.Node)][model.Partition{Topic: x.Topic, Index: x.Partition}]; ok {
				x.Replicas[i].End = new(int64(end))
			}
		}
	}

	var missing incomplete.List
	if slices.ContainsFunc(errs, func(err error) bool { return errors.Is(err, wire.TopicAuthorizationFailed) }) {
		missing.Warn("the log end offsets", errors.New("they need Alter on the cluster, or ClusterAction on Kafka, so every replica is shown as unavailable"))
	}
	for _, err := range errs {
		if isSilent := cluster.Retriable(err) && !errors.As(err, new(wire.ErrorCode)); isSilent {
			missing.Warn("the log end offsets", err)
		}
	}
	return missing.Err()
}

func showElectable(out io.Writer, found []*electable) error {
	if len(found) == 0 {
		_, err := fmt.Fprintln(out, "no partition needs an election")
		return err
	}
	return output.WriteRows(out, "TOPIC\tPARTITION\tLEADER\tLOG END OFFSETS", found, func(w io.Writer, x *electable) {
		var ends []string
		for _, r := range x.Replicas {
			end := "unavailable"
			if r.End != nil {
				end = strconv.FormatInt(*r.End, 10)
			}
			ends = append(ends, fmt.Sprintf("node %d: %s", r.Node, end))
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", x.Topic, x.Partition, output.Leader(x.Leader), strings.Join(ends, ", "))
	})
}
