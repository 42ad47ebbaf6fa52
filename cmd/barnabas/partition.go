package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func newPartitionCmd() *cobra.Command {
	f := new(clientFlags)
	cmd := &cobra.Command{
		Use:     "partition",
		Short:   "Elect partition leaders",
		Example: `  barnabas partition elect letters`,
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f.add(cmd)
	cmd.AddCommand(newPartitionElectCmd(f))
	return cmd
}

// election holds the flags of partition elect.
type election struct {
	partitions           []int32
	unclean, dryRun, yes bool
}

func newPartitionElectCmd(f *clientFlags) *cobra.Command {
	var e election
	cmd := &cobra.Command{
		Use:   "elect [TOPIC…]",
		Short: "Run a preferred or an unclean leader election",
		Long: `Move leadership back to the preferred replica, for the named topics or for all.

With --unclean, elect a leader for each offline partition instead. The command shows the log end offset of every replica that is up, and the controller elects the most complete one. Records that exist only on replicas that are down are lost: those replicas truncate them when they return.`,
		Example: "  barnabas partition elect\n  barnabas partition elect --unclean --dry-run\n  barnabas partition elect letters -p 3 --unclean",
		RunE:    func(cmd *cobra.Command, topics []string) error { return f.elect(cmd, &e, topics) },
	}
	cmd.Flags().Int32SliceVarP(&e.partitions, "partition", "p", nil, "only the partition with this `number`; may be repeated")
	cmd.Flags().BoolVar(&e.unclean, "unclean", false, "elect leaders for offline partitions, accepting data loss")
	cmd.Flags().BoolVar(&e.dryRun, "dry-run", false, "show the partitions and their replicas, and elect nothing")
	addYesFlag(cmd, &e.yes)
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

func (f *clientFlags) elect(cmd *cobra.Command, e *election, topics []string) error {
	var found []*electable
	err := f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) (err error) {
		if found, err = e.find(ctx, admin.New(m).Once(), topics); err == nil {
			readLogEnds(ctx, m, found)
		}
		return err
	})
	if err != nil {
		return err
	}
	show := func(out io.Writer) error { return showElectable(out, found) }
	if e.dryRun || len(found) == 0 {
		return f.print(cmd.OutOrStdout(), found, show)
	}
	if e.unclean {
		if err := show(cmd.ErrOrStderr()); err != nil {
			return err
		}
		effect := fmt.Sprintf("an unclean election of %s loses the records that only unavailable replicas have", count(len(found), "partition"))
		if err := confirmDestructive(cmd, e.yes, effect); err != nil {
			return err
		}
	}
	var refused error
	err = f.administer(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
		refused = e.run(ctx, a, found)
		return readLeaders(ctx, a, found)
	})
	if err == nil {
		err = f.print(cmd.OutOrStdout(), found, show)
	}
	if refused != nil {
		return refused
	}
	return err
}

// find returns the selected partitions that need an election of this kind.
func (e *election) find(ctx context.Context, a *admin.Client, names []string) ([]*electable, error) {
	topics, err := a.Topics(ctx, names...)
	if err != nil {
		return nil, err
	}
	found := []*electable{}
	for _, t := range topics {
		for _, index := range e.partitions {
			if len(names) > 0 && (index < 0 || int(index) >= len(t.Partitions)) {
				return nil, fmt.Errorf("topic %s has no partition %d", t.Name, index)
			}
		}
		for _, p := range t.Partitions {
			needed := p.Leader != p.Replicas[0]
			if e.unclean {
				needed = p.Leader == model.NoNode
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

// readLogEnds asks each broker once for the log end offsets of its replicas. A broker that is down leaves them nil.
func readLogEnds(ctx context.Context, m *cluster.Map, found []*electable) {
	const debuggingReplica, latest = -2, -1 // With this replica id, followers respond too.
	requests := map[model.NodeID]*wire.ListOffsetsRequest{}
	type replica struct {
		node model.NodeID
		of   model.Partition
	}
	ends := map[replica]*replicaEnd{}
	for _, x := range found {
		for i, r := range x.Replicas {
			ends[replica{r.Node, model.Partition{Topic: x.Topic, Index: x.Partition}}] = &x.Replicas[i]
			q := requests[r.Node]
			if q == nil {
				q = wire.NewListOffsetsRequest()
				q.ReplicaID, requests[r.Node] = debuggingReplica, q
			}
			if len(q.Topics) == 0 || q.Topics[len(q.Topics)-1].Name != x.Topic {
				wire.Extend(&q.Topics).Name = x.Topic
			}
			p := wire.Extend(&q.Topics[len(q.Topics)-1].Partitions)
			p.PartitionIndex, p.Timestamp = x.Partition, latest
		}
	}
	for node, q := range requests {
		broker, err := m.Node(ctx, node)
		if err != nil {
			continue
		}
		response, err := ask[*wire.ListOffsetsResponse](ctx, broker, q)
		if err != nil {
			continue
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if end := ends[replica{node, model.Partition{Topic: t.Name, Index: p.PartitionIndex}}]; end != nil && p.ErrorCode == 0 {
					end.End = &p.Offset
				}
			}
		}
	}
}

func showElectable(out io.Writer, found []*electable) error {
	if len(found) == 0 {
		_, err := fmt.Fprintln(out, "no partition needs an election")
		return err
	}
	w := newColumns(out)
	fmt.Fprintln(w, "TOPIC\tPARTITION\tLEADER\tLOG END OFFSETS")
	for _, x := range found {
		leader := "none"
		if x.Leader != model.NoNode {
			leader = strconv.Itoa(int(x.Leader))
		}
		var ends []string
		for _, r := range x.Replicas {
			end := "unavailable"
			if r.End != nil {
				end = strconv.FormatInt(*r.End, 10)
			}
			ends = append(ends, fmt.Sprintf("node %d: %s", r.Node, end))
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", x.Topic, x.Partition, leader, strings.Join(ends, ", "))
	}
	return w.Flush()
}
